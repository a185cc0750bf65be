import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import type { ChangeEvent } from '../kv/change-event.ts';
import type { KvReads } from './kv-reader.ts';
import { PrefixIndex } from './prefix-index.ts';

/** Changes that are read at a time, and their bytes, about. */
const CHANGES_MAX = 4_096;
const CHANGES_BYTES_MAX = 1_024 * 1_024;

/** Watches, locks and elections that wait on all connections of a server. */
const WATCHERS_MAX = 32_768;

/** After so long in one turn of the event loop, the watches that are still to look do so in the next ones. */
const TURN_MS_MAX = 5;

/**
 * How often it is looked who should be told how far he is, and how many are told then. Thousands of idle watches would else take a good
 * part of the writes; of so many, some have to begin anew when their server is lost under full load.
 */
const TELL_EVERY_MS = 100;
const TOLD_MAX = 50;

interface ReadChanges {
  readonly from: number;
  readonly at: number;
  readonly changes: readonly ChangeEvent[];
}

/** Somebody who waits for changes. */
export interface Watcher {
  /** Of the keys that it is about: one at least. */
  readonly prefixes: readonly string[];
  /** The version of the first change that its client does not know to be seen. */
  readonly from: number;
  /** The version of the first change that it has not seen. While it rests, those that are none of its business count as seen. */
  next: number;
  /** Looks through some of the changes from there on. To see more, it is to be added again. */
  look(): void;
}

/**
 * Tells the watches of all connections of a server of changes. Those that have seen everything rest until a key is changed that they are
 * about. After the loss of a server hundreds of them may come at once, each from a version of its own: they take turns, so that nothing
 * else has to wait for all of them, and in the order of their versions, so that changes are read once for many.
 */
export class WatchHub {
  readonly #reads: KvReads;
  readonly #clock: Clock;
  readonly #withPrevious: boolean;
  readonly #resting = new PrefixIndex<Watcher>();
  /** None of those who rest has a lower `from`. */
  #lowestFrom = Infinity;
  /** The version of the last change that those who rest have been told of, if it is about them. */
  #toldThrough = 0;
  /** When to look again who is to be told how far he is, on the monotonic clock. */
  #tellAtMs = 0;
  /** Are to look after those of `#round`. */
  readonly #due = new Set<Watcher>();
  /** Are to look now, in this order: nobody who comes later gets in before them. */
  #round = new Set<Watcher>();
  #turnIsDue = false;
  #unsubscribe: (() => void) | null = null;
  /** The changes that were read last, when the store was at version `at`: with what was there before, and without. */
  readonly #last = new Map<boolean, ReadChanges>();

  /** `withPrevious`: as in `changes`, where nobody says. */
  constructor(reads: KvReads, clock: Clock, { withPrevious = false } = {}) {
    this.#reads = reads;
    this.#clock = clock;
    this.#withPrevious = withPrevious;
  }

  /** The version of the last change that those who rest have been told of, if it is about them. */
  get toldThrough(): number {
    return this.#toldThrough;
  }

  /** Whether the watcher has seen all changes up to `toldThrough` that are about it. */
  isResting(watcher: Watcher): boolean {
    const isBusy = this.#due.has(watcher) || this.#round.has(watcher);
    return !isBusy && watcher.prefixes.every((prefix) => this.#resting.has(prefix, watcher));
  }

  /** How many watchers there are; those that rest count once for each prefix. */
  get size(): number {
    return this.#resting.size + this.#due.size + this.#round.size;
  }

  /** Why there is no room for another one; null: there is. */
  refusal(): KvraftError | null {
    if (this.size < WATCHERS_MAX) return null;
    const message = `this server has ${this.size} watches, locks and elections that wait, and takes no more: ask another one`;
    return new KvraftError('OVERLOADED', message, { retryable: true });
  }

  /** Whether the client of a watch is to be told how far it is, though nothing has happened that it is about. */
  isLate({ from }: Watcher): boolean {
    return from < this.#reads.feed.safeFrom;
  }

  /**
   * Some changes from version `from` on: one at least, if there is one. `withPrevious`: they are to tell what was there before, and which
   * were made together.
   */
  changes(from: number, withPrevious = this.#withPrevious): readonly ChangeEvent[] | 'compacted' {
    const at = this.#reads.version;
    if (from > at) return [];
    const last = this.#last.get(withPrevious);
    if (last?.at === at) {
      const seen = from - last.from;
      if (seen === 0) return last.changes;
      if (seen > 0 && seen < last.changes.length) return last.changes.slice(seen);
    }
    const changes = this.#reads.changes(from, CHANGES_MAX, CHANGES_BYTES_MAX, { withPrevious });
    if (changes !== 'compacted') this.#last.set(withPrevious, { from, at, changes });
    return changes;
  }

  /** Has the watcher look once, in a later turn, as soon as there is something that it has not seen. */
  add(watcher: Watcher): void {
    if (this.#unsubscribe === null) {
      this.#toldThrough = this.#reads.version;
      this.#unsubscribe = this.#reads.feed.subscribe(this.#changed);
    }
    if (watcher.next > this.#reads.version) {
      for (const prefix of watcher.prefixes) this.#resting.add(prefix, watcher);
      this.#lowestFrom = Math.min(this.#lowestFrom, watcher.from);
    } else {
      this.#due.add(watcher);
      this.#schedule();
    }
  }

  /** It does not look any more. */
  remove(watcher: Watcher): void {
    this.#disturb(watcher);
    this.#due.delete(watcher);
    this.#round.delete(watcher);
    if (this.size > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = null;
    this.#last.clear();
  }

  readonly #changed = (): void => {
    const first = this.#toldThrough + 1;
    // Those who rest are looked for by the keys.
    const keys = this.#resting.size === 0 ? [] : this.#reads.feed.changedKeys(first);
    this.#toldThrough = this.#reads.version;
    if (keys === 'compacted') for (const watcher of this.#resting) this.#wake(watcher, first);
    else for (const [i, key] of keys.entries()) this.#keyChanged(key, first + i);
    this.#tellWhoIsLate();
    if (!this.#turnIsDue) this.#turn();
  };

  #keyChanged(key: string, version: number): void {
    // A flush is about everybody.
    for (const watcher of key === '' ? this.#resting : this.#resting.matching(key)) {
      if (watcher.next <= version) this.#wake(watcher, version);
    }
  }

  #disturb(watcher: Watcher): void {
    for (const prefix of watcher.prefixes) this.#resting.delete(prefix, watcher);
  }

  #wake(watcher: Watcher, version: number): void {
    this.#disturb(watcher);
    watcher.next = Math.max(watcher.next, version);
    this.#due.add(watcher);
  }

  /** Whoever has to ask anew, as his server is lost, would ask for changes that are long gone. */
  #tellWhoIsLate(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#tellAtMs) return;
    this.#tellAtMs = nowMs + TELL_EVERY_MS;
    const { safeFrom } = this.#reads.feed;
    if (this.#lowestFrom >= safeFrom) return;
    let told = 0;
    let lowest = Infinity;
    // In the order in which they began to rest: whoever is told comes to the end.
    for (const watcher of this.#resting) {
      const { from } = watcher;
      if (from >= safeFrom) {
        lowest = Math.min(lowest, from);
        continue;
      }
      this.#wake(watcher, this.#toldThrough + 1);
      if (++told === TOLD_MAX) return;
    }
    this.#lowestFrom = lowest;
  }

  #schedule(): void {
    if (this.#turnIsDue) return;
    this.#turnIsDue = true;
    this.#clock.nextTurn(() => {
      this.#turnIsDue = false;
      this.#turn();
    });
  }

  #turn(): void {
    if (this.#round.size === 0) {
      this.#round = new Set([...this.#due].sort((a, b) => a.next - b.next));
      this.#due.clear();
    }
    const endMs = this.#clock.monotonicMs() + TURN_MS_MAX;
    for (const watcher of this.#round) {
      this.#round.delete(watcher);
      watcher.look();
      if (this.#clock.monotonicMs() >= endMs) break;
    }
    if (this.#round.size + this.#due.size > 0) this.#schedule();
  }
}
