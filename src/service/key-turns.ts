import type { Clock, Timer } from '../base/clock.ts';
import type { Watched } from './access/auditor.ts';
import type { KvReads } from './kv-reader.ts';
import type { WatchHub, Watcher } from './watch-hub.ts';

/** Whoever was told that a key is gone has so long to make it anew. Then twice as many are told: he may have died, or be cut off. */
const PATIENCE_MS = 250;

/** Somebody who waits for a key to be gone, as it is the lock that he wants. */
export interface Waiter {
  readonly key: string;
  readonly who: Watched;
  /** On the monotonic clock. */
  readonly sinceMs: number;
  /** It is his turn. He does not wait any more. */
  tell(): void;
}

/** What a queue needs of its server. */
interface Parts {
  readonly reads: KvReads;
  readonly clock: Clock;
  readonly hub: WatchHub;
}

/**
 * Those who wait for keys to be gone, over all connections of a server. They are told one after the other, in the order in which they
 * came: if all were told, all but one would come for nothing.
 */
export class KeyTurns {
  readonly #parts: Parts;
  readonly #queues = new Map<string, Queue>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Call it once the local state is known to be new enough. Tells him at once if there is no such key, and nobody came before him. */
  add(waiter: Waiter): void {
    const { key } = waiter;
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      if (this.#parts.reads.get(key) === undefined) return waiter.tell();
      queue = new Queue(this.#parts, key, () => this.#queues.delete(key));
      this.#queues.set(key, queue);
    }
    queue.add(waiter);
  }

  /** Those who wait for this key, in the order in which they came. */
  waitersFor(key: string): readonly Waiter[] {
    return this.#queues.get(key)?.waiters ?? [];
  }

  /** He does not wait any more. */
  remove(waiter: Waiter): void {
    this.#queues.get(waiter.key)?.remove(waiter);
  }
}

/** Those who wait for one key, of which there is one at least. */
class Queue implements Watcher {
  readonly prefixes: readonly [string];
  /** Nobody is to be told how far it is. */
  readonly from = Infinity;
  next: number;
  readonly #parts: Parts;
  readonly #waiters = new Set<Waiter>();
  readonly #onEnd: () => void;
  #patience: Timer | null = null;

  constructor(parts: Parts, key: string, onEnd: () => void) {
    this.#parts = parts;
    this.prefixes = [key];
    this.#onEnd = onEnd;
    this.next = parts.reads.version + 1;
    parts.hub.add(this);
  }

  get waiters(): readonly Waiter[] {
    return [...this.#waiters];
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter);
  }

  remove(waiter: Waiter): void {
    if (this.#waiters.delete(waiter)) this.#endIfEmpty();
  }

  look(): void {
    const { reads, hub } = this.#parts;
    const [key] = this.prefixes;
    const keys = reads.feed.changedKeys(this.next);
    this.next = reads.version + 1;
    hub.add(this);
    // Others begin like it. A flush has no key.
    if (keys !== 'compacted' && !keys.includes(key) && !keys.includes('')) return;
    this.#patience?.cancel();
    this.#tellIfGone(1);
  }

  #tellIfGone(count: number): void {
    const { reads, clock } = this.#parts;
    if (reads.get(this.prefixes[0]) !== undefined) return;
    for (const waiter of [...this.#waiters].slice(0, count)) {
      this.#waiters.delete(waiter);
      waiter.tell();
    }
    this.#patience = clock.setTimer(PATIENCE_MS, () => this.#tellIfGone(2 * count));
    this.#endIfEmpty();
  }

  #endIfEmpty(): void {
    if (this.#waiters.size > 0) return;
    this.#patience?.cancel();
    this.#parts.hub.remove(this);
    this.#onEnd();
  }
}
