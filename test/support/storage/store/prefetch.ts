import type { Clock } from '#dist/base/clock.js';
import { DiskPrefetcher } from '#dist/storage/store/prefetch/disk-prefetcher.js';
import type { Fetch, Fetcher } from '#dist/storage/store/prefetch/fetch.js';

/** Completes fetches only when the test says so. */
export class ManualFetcher implements Fetcher {
  readonly pending: { readonly fetch: Fetch; readonly done: (waitMs: number) => void }[] = [];
  readonly finished: Fetch[] = [];
  onFetch = (): void => undefined;

  fetch(fetch: Fetch, done: (waitMs: number) => void): void {
    this.pending.push({ fetch, done });
    this.onFetch();
  }

  stop(): void {
    this.pending.length = 0;
  }

  /** Completes `count` of the pending fetches, starting with the one at `from`. */
  finish(from = 0, count = Infinity): void {
    for (const { fetch, done } of this.pending.splice(from, count)) {
      this.finished.push(fetch);
      done(0);
    }
  }
}

/** A prefetcher that is always active, and lists the reads that would have blocked if nothing were in the page cache. */
export class ColdPrefetcher extends DiskPrefetcher {
  readonly fetcher: ManualFetcher;
  readonly blocked: Fetch[] = [];

  constructor(clock: Clock, fetcher = new ManualFetcher()) {
    super(clock, fetcher, () => 0);
    this.fetcher = fetcher;
  }

  override get isActive(): boolean {
    return true;
  }

  override beforeLookup(path: string, key: string): number {
    return this.#passed(super.beforeLookup(path, key), { path, key });
  }

  override beforeRead(path: string, offset: number, length: number): number {
    return this.#passed(super.beforeRead(path, offset, length), { path, offset, length });
  }

  #passed(startMs: number, read: Fetch): number {
    const text = JSON.stringify(read);
    if (!this.fetcher.finished.some((fetch) => JSON.stringify(fetch) === text)) this.blocked.push(read);
    return startMs;
  }
}
