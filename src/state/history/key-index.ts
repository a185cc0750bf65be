import { halfSipHash, hashKey, hashSecret } from '../../base/key-hash.ts';
import { GrowingBytes, type IndexBytes } from './index-bytes.ts';
import { mergePairs, type Run, sealedRuns, SortedRuns, sortPairs } from './sorted-runs.ts';

const PAIR_BYTES = 8;
const BATCH_ENTRIES = 32 * 1024;
const SECRET_DIGITS = 16;
const HASH_MAX = 2 ** 32 - 1;
/** After this many estimates, a search is within a few entries of its target, unless some keys have many entries. */
const ESTIMATES = 4;

interface SavedKeyIndex {
  readonly pairs: IndexBytes;
  readonly secret: string;
  readonly isOneRun: boolean;
}

/** Maps key hashes to entry offsets. It holds pairs of 32-bit words (offset, hash), sorted by hash and then by offset. */
export class KeyIndex {
  readonly #added = new GrowingBytes();
  readonly #pairs: IndexBytes;
  /** The secret that the keys were hashed with, or null for this process's own. */
  readonly #secret: readonly [number, number] | null = null;
  readonly #runs: SortedRuns;

  constructor(saved?: SavedKeyIndex) {
    this.#pairs = saved?.pairs ?? this.#added;
    const runs = saved && sealedRuns(this.#count, saved.isOneRun);
    this.#runs = new SortedRuns(
      {
        batchEntries: BATCH_ENTRIES,
        sort: (start, end) => sortPairs(this.#added.words, start, end),
        merge: (middle, end) => mergePairs(this.#added.words, middle, end),
      },
      runs,
    );
    if (saved === undefined) return;
    const { secret } = saved;
    const halves = [secret.slice(0, SECRET_DIGITS / 2), secret.slice(SECRET_DIGITS / 2)];
    const [k0 = 0, k1 = 0] = halves.map((half) => Number.parseInt(half, 16) | 0);
    this.#secret = [k0, k1];
  }

  get memoryBytes(): number {
    return this.#added.length;
  }

  /** Entries must be added in offset order. */
  add(key: string, offset: number): void {
    const at = this.#added.extend(PAIR_BYTES) >>> 2;
    const { words } = this.#added;
    words[at] = offset;
    words[at + 1] = hashKey(key);
    this.#runs.grown(this.#added.length / PAIR_BYTES);
  }

  /** Serializes the index as one run. No entries may be added afterwards. */
  toBytes(): { readonly bytes: Uint8Array; readonly secret: string } {
    this.#runs.end(this.#count);
    const secret = hashSecret.map((half) => (half >>> 0).toString(16).padStart(SECRET_DIGITS / 2, '0'));
    return { bytes: this.#added.view(), secret: secret.join('') };
  }

  /** Yields, in order, the offsets at or after `offset` of the entries whose key has the same hash as this key. */
  *find(key: string, offset: number): Generator<number, undefined> {
    const hash = this.#hashOf(key);
    for (const run of this.#runs.of(this.#count))
      for (let i = this.#lowerBound(run, hash, offset); i < run[1] && this.#hashAt(i) === hash; i++)
        yield this.#offsetAt(i);
    return undefined;
  }

  /** Returns the offset of the last entry below `offset` whose key has the same hash as this key, or null. */
  findLast(key: string, offset: number): number | null {
    const hash = this.#hashOf(key);
    for (const run of this.#runs.of(this.#count).toReversed()) {
      const i = this.#lowerBound(run, hash, offset) - 1;
      if (i >= run[0] && this.#hashAt(i) === hash) return this.#offsetAt(i);
    }
    return null;
  }

  get #count(): number {
    return this.#pairs.length / PAIR_BYTES;
  }

  #offsetAt(index: number): number {
    return this.#pairs.uint32(PAIR_BYTES * index);
  }

  #hashAt(index: number): number {
    return this.#pairs.uint32(PAIR_BYTES * index + 4);
  }

  #hashOf(key: string): number {
    return (this.#secret === null ? hashKey(key) : halfSipHash(key, ...this.#secret)) >>> 0;
  }

  /**
   * A binary search would read ten pages of a file. Hashes are spread evenly, so interpolation needs one or two. The search then
   * continues from its last estimate in steps that double, until they are those of a binary search.
   */
  #lowerBound(run: Run, hash: number, offset: number): number {
    let low = run[0];
    let high = run[1];
    let lowHash = 0;
    let highHash = HASH_MAX;
    let wasBelow = false;
    for (let probes = 0, step = 0; low < high; probes++) {
      let at: number;
      if (probes < ESTIMATES)
        at = low + Math.floor(((hash - lowHash) / (highHash - lowHash + 1)) * (high - low));
      else {
        step = Math.min(2 * step + 1, (high - low) >>> 1);
        at = wasBelow ? low + step : high - 1 - step;
      }
      const found = this.#hashAt(at);
      wasBelow = found < hash || (found === hash && this.#offsetAt(at) < offset);
      if (wasBelow) {
        low = at + 1;
        lowHash = found;
      } else {
        high = at;
        highHash = found;
      }
    }
    return low;
  }
}
