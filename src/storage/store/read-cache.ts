import { ByteCache } from '../../common/byte-cache.ts';
import type { ByteMap, Layered } from '../../common/byte-map.ts';
import type { Generation } from './generation.ts';
import type { StateKey } from './store.ts';

/**
 * A size-limited FIFO cache of values read from or written to disk. A large checkpointed generation is
 * adopted without copying. Later entries take precedence over it, and it is evicted before them.
 */
export class ReadCache {
  #entries: ByteCache;
  #generation: ByteMap | null = null;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#entries = new ByteCache(bytesMax);
  }

  get bytes(): number {
    return this.#entries.bytes + (this.#generation?.usedBytes ?? 0);
  }

  /** Returns a view that never changes, or null if the key is known to be absent. */
  get(key: StateKey, hash: number): Layered | undefined {
    const value = this.#entries.get(key, hash);
    return value === undefined ? this.#generation?.get(key, hash) : value;
  }

  put(key: StateKey, hash: number, value: Layered): void {
    const hasEvicted = this.#entries.put(key, hash, value);
    // The generation would expose the older value of a key that has lost its entry.
    const isExposed = !this.#entries.takes(value) && this.#generation?.get(key, hash) !== undefined;
    if (hasEvicted || isExposed || this.bytes > 2 * this.#bytesMax) this.#generation = null;
  }

  /**
   * Offers the result of a read from the disk. An absent key, or one that was read `forUpdate`, is usually written next, so it enters
   * only at its second miss. Scripts read some such keys in every run.
   */
  missed(key: StateKey, hash: number, value: Layered, forUpdate: boolean): void {
    if ((value !== null && !forUpdate) || this.#entries.missesAgain(hash)) this.put(key, hash, value);
  }

  /** Drops everything if the cache is larger than this, as after the data that filled it has been deleted. */
  clearAbove(bytes: number): void {
    if (this.bytes <= bytes) return;
    this.#entries = new ByteCache(this.#bytesMax);
    this.#generation = null;
  }

  /**
   * True if a generation should be adopted whole: it would evict most of the cache anyway, and fits in twice the limit.
   */
  takesWhole({ bytes, usedBytes }: Generation): boolean {
    return 2 * bytes >= this.#bytesMax && usedBytes <= 2 * this.#bytesMax;
  }

  /** Adopts a frozen generation. The previous contents are dropped, because they are either older or on disk. */
  takeWhole({ entries }: Generation): void {
    this.#entries = new ByteCache(this.#bytesMax);
    this.#generation = entries;
  }
}
