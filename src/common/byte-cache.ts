import { Slabs } from '../base/slabs.ts';
import { ByteMap, type Layered } from './byte-map.ts';

/** A larger value would evict too many others. */
const VALUE_SHARE_MAX = 1 / 16;
/** The cache remembers one miss for each this many bytes of its limit, up to a maximum. */
const BYTES_PER_MISS = 2 * 1024;
const MISSES_MAX = 64 * 1024;
/** An entry's share of the hash table, which exceeds the entry itself for a short absent key. */
const TABLE_BYTES_PER_ENTRY = 32;

/** A cache of bytes outside the JavaScript heap. It evicts its oldest entries first. */
export class ByteCache {
  readonly #entries = new ByteMap(new Slabs());
  readonly #bytesMax: number;
  /** The hashes of recent misses, each in the slot that it selects. */
  #missed: Int32Array | null = null;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#entries.usedBytes + TABLE_BYTES_PER_ENTRY * this.#entries.size;
  }

  /** Returns a view that never changes. */
  get(key: string, hash: number): Layered | undefined {
    return this.#entries.get(key, hash);
  }

  /** False for a value that is too large to be cached. */
  takes(value: Layered): boolean {
    return (value?.length ?? 0) <= VALUE_SHARE_MAX * this.#bytesMax;
  }

  /** Replaces the key's entry, or only removes it unless the cache `takes` the value. Returns true if that has evicted other keys. */
  put(key: string, hash: number, value: Layered): boolean {
    const entries = this.#entries;
    if (this.takes(value)) entries.put(key, hash, value);
    else entries.remove(key, hash);
    // Free replaced entries, or a few frequently changed keys would fill the cache with their old values.
    entries.tidy();
    let hasEvicted = false;
    while (this.bytes > this.#bytesMax && entries.retireOldest(false)) hasEvicted = true;
    return hasEvicted;
  }

  /** Notes a miss, and returns true if the key has recently missed before. Caching only such keys spares the copies of those that are read once. */
  missesAgain(hash: number): boolean {
    if (this.#bytesMax === 0) return false;
    const missed = (this.#missed ??= new Int32Array(
      Math.min(Math.ceil(this.#bytesMax / BYTES_PER_MISS), MISSES_MAX),
    ));
    const slot = (hash >>> 0) % missed.length;
    const isRepeated = missed[slot] === hash;
    missed[slot] = hash;
    return isRepeated;
  }
}
