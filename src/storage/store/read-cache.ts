import { Slabs } from '../../base/slabs.ts';
import { ByteMap, type Layered } from '../../common/byte-map.ts';
import type { Generation } from './generation.ts';
import type { StateKey } from './store.ts';

/**
 * A size-limited FIFO cache of values read from or written to disk. A large checkpointed generation is
 * adopted without copying. Later entries take precedence over it, and it is evicted before them.
 */
export class ReadCache {
  #entries = new ByteMap(new Slabs());
  #generation: ByteMap | null = null;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#entries.usedBytes + (this.#generation?.usedBytes ?? 0);
  }

  /** Returns a view that never changes, or null if the key is known to be deleted. */
  get(key: StateKey, hash: number): Layered | undefined {
    const value = this.#entries.get(key, hash);
    return value === undefined ? this.#generation?.get(key, hash) : value;
  }

  put(key: StateKey, hash: number, value: Layered): void {
    const entries = this.#entries;
    if (value !== null && value.length > this.#bytesMax / 16) {
      // Caching this value would evict too many others.
      entries.remove(key, hash);
      if (this.#generation?.get(key, hash) !== undefined) this.#generation = null;
      return;
    }
    entries.put(key, hash, value);
    // Free replaced entries, or a few frequently changed keys would fill the cache with their old values.
    entries.tidy();
    if (this.bytes > 2 * this.#bytesMax) this.#generation = null;
    // Drop the generation on eviction, or it would expose older values of the evicted keys.
    while (entries.usedBytes > this.#bytesMax && entries.retireOldest(false)) this.#generation = null;
  }

  /** Drops everything if the cache is larger than this, as after the data that filled it has been deleted. */
  clearAbove(bytes: number): void {
    if (this.bytes <= bytes) return;
    this.#entries = new ByteMap(new Slabs());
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
    this.#entries = new ByteMap(new Slabs());
    this.#generation = entries;
  }
}
