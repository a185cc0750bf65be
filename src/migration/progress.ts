import type { Progress, Reporter } from '../common/reporter.ts';

/** Reading a row of a large collection is about half of its work, and writing it after the sort is the rest. */
const HELD_SHARE = 1 / 2;

/** The progress of a load or an import. It never goes back. */
export class SourceProgress implements Disposable {
  readonly #reporter: Reporter;
  readonly #progress: Progress;
  readonly #total: number;
  readonly #heldShare: number;
  #done = 0;
  #shown = 0;
  #hasWarned = false;

  constructor(reporter: Reporter, what: string, unit: 'bytes' | 'keys', total: number) {
    this.#reporter = reporter;
    this.#progress = reporter.progress(what, unit);
    this.#total = total;
    this.#heldShare = unit === 'bytes' ? HELD_SHARE : 0;
  }

  readonly add = (count: number): void => {
    this.#done += count;
    this.#shown = Math.max(this.#shown, Math.floor(this.#done));
    this.#progress.update(this.#shown, this.#total);
  };

  /** Counts rows that have been read but wait to be sorted or, with a negative size, that have now been written. */
  hold(bytes: number): void {
    this.add(-this.#heldShare * bytes);
  }

  /** Warns once that the rows cannot be sorted. */
  cannotSort(reason: string): void {
    if (!this.#hasWarned) this.#reporter.warn(`large collections load more slowly, because ${reason}`);
    this.#hasWarned = true;
  }

  [Symbol.dispose](): void {
    this.#progress.end();
  }
}
