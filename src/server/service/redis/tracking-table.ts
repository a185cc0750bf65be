import { copyText } from '../../../api/redis/encoding.ts';
import type { MemoryAccount } from '../../../common/memory-account.ts';
import type { Tracker } from './tracker.ts';

/** The approximate memory of a key besides its name, and of each of its readers. */
const KEY_BYTES = 256;
const READER_BYTES = 64;
/** An eviction frees this share of the limits, because finding the oldest key of a `Map` does not take constant time. */
const EVICTED_SHARE = 1 / 128;

interface TrackedKey {
  readonly key: string;
  readonly readers: Set<Tracker>;
}

/** Which clients may have cached which keys of the store. */
export class TrackingTable {
  /** From the oldest. */
  readonly #keys = new Map<string, TrackedKey>();
  readonly #byReader = new Map<Tracker, Set<TrackedKey>>();
  readonly #memory: MemoryAccount;
  #bytes = 0;
  #itemCount = 0;

  constructor(memory: MemoryAccount) {
    this.#memory = memory;
  }

  get keyCount(): number {
    return this.#keys.size;
  }

  /** The number of pairs of a key and a reader. */
  get itemCount(): number {
    return this.#itemCount;
  }

  add(key: string, reader: Tracker): void {
    const tracked = this.#keys.get(key) ?? this.#addKey(key);
    if (tracked.readers.has(reader)) return;
    tracked.readers.add(reader);
    this.#byReader.set(reader, (this.#byReader.get(reader) ?? new Set<TrackedKey>()).add(tracked));
    this.#itemCount++;
    this.#charge(READER_BYTES);
  }

  /** Removes a key, and returns its readers. */
  take(key: string): Iterable<Tracker> {
    const tracked = this.#keys.get(key);
    if (tracked === undefined) return [];
    this.#keys.delete(key);
    this.#charge(-(key.length + KEY_BYTES + READER_BYTES * tracked.readers.size));
    this.#itemCount -= tracked.readers.size;
    for (const reader of tracked.readers) this.#byReader.get(reader)?.delete(tracked);
    return tracked.readers;
  }

  /** Does not visit the keys if no other reader remains, so that clearing all caches does not delay an election. */
  removeReaders(readers: readonly Tracker[]): void {
    if (readers.filter((reader) => this.#byReader.has(reader)).length < this.#byReader.size) {
      for (const reader of readers) this.#removeReader(reader);
      return;
    }
    this.#keys.clear();
    this.#byReader.clear();
    this.#itemCount = 0;
    this.#charge(-this.#bytes);
  }

  #removeReader(reader: Tracker): void {
    for (const { key, readers } of this.#byReader.get(reader) ?? []) {
      readers.delete(reader);
      this.#itemCount--;
      this.#charge(-READER_BYTES);
      if (readers.size === 0) this.take(key);
    }
    this.#byReader.delete(reader);
  }

  /** Removes the oldest keys if there are too many, or if they take too much memory. */
  evict(keysMax: number, onEvicted: (key: string, reader: Tracker) => void): void {
    if (!this.#exceeds(keysMax, 1)) return;
    for (const key of this.#keys.keys()) {
      for (const reader of this.take(key)) onEvicted(key, reader);
      if (!this.#exceeds(keysMax, 1 - EVICTED_SHARE)) return;
    }
  }

  #exceeds(keysMax: number, share: number): boolean {
    const bytesMax = this.#memory.shareOf('trackedKeys');
    return this.#keys.size > Math.ceil(share * keysMax) || this.#bytes > share * bytesMax;
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.#memory.charge(bytes);
  }

  #addKey(key: string): TrackedKey {
    // Copied, because a slice would keep its whole request in memory.
    const tracked = { key: copyText(key), readers: new Set<Tracker>() };
    this.#keys.set(tracked.key, tracked);
    this.#charge(key.length + KEY_BYTES);
    return tracked;
  }
}
