import { halfSipHash, hashKey, hashSecret } from '../../base/key-hash.ts';

/** The size of a full run, which is sorted once (in about a millisecond) and never again. */
const RUN_ENTRIES = 16 * 1024;
/** Until a run is full, new entries are merged with each preceding run that is at most this many times as long. */
const MERGED_TIMES = 2;

/**
 * Keeps a growing list as consecutive sorted runs. New entries are sorted when they fill a run or when the
 * list is read.
 */
export class SortedRuns {
  /** The end index of each run. The first run starts at 0. */
  readonly #ends: number[] = [];
  readonly #sort: (start: number, end: number) => void;

  /** `sorted` is the length of a list that was already sorted into its final runs. */
  constructor(sort: (start: number, end: number) => void, sorted = 0) {
    this.#sort = sort;
    for (let end = 0; end < sorted;) {
      end = Math.min(end + RUN_ENTRIES, sorted);
      this.#ends.push(end);
    }
  }

  /** Call after each append, with the new length. */
  grown(length: number): void {
    if (length % RUN_ENTRIES === 0) this.#settle(length, true);
  }

  /** Sorts any new entries, and returns the runs: the ranges of the list, each sorted by key, that cover its `length` entries. */
  of(length: number): [start: number, end: number][] {
    this.#settle(length, false);
    return this.#ends.map((end, i) => [this.#ends[i - 1] ?? 0, end]);
  }

  /** Sorts the list into its final runs. It must not grow afterwards. */
  end(length: number): void {
    this.#settle(length, true);
  }

  #settle(length: number, isWhole: boolean): void {
    const ends = this.#ends;
    let start = ends.at(-1) ?? 0;
    const isNew = start < length;
    while (start % RUN_ENTRIES !== 0 && (isNew || isWhole)) {
      const before = ends.at(-2) ?? 0;
      if (!isWhole && start - before > MERGED_TIMES * (length - start)) break;
      ends.pop();
      start = before;
    }
    if (start === length) return;
    this.#sort(start, length);
    ends.push(length);
  }
}

const ENTRIES_AT_START = 256;
const PAIR_BYTES = 8;
const SECRET_DIGITS = 16;

/**
 * Maps key hashes to entry offsets. It holds pairs of 32-bit words (offset, hash), which sort as 64-bit
 * numbers by hash and then by offset.
 */
export class KeyIndex {
  #pairs = new Uint32Array(2 * ENTRIES_AT_START);
  #count = 0;
  /** The secret that the keys were hashed with, or null for this process's own. */
  readonly #secret: readonly [number, number] | null = null;
  readonly #runs = new SortedRuns((start, end) => {
    new BigUint64Array(this.#pairs.buffer, PAIR_BYTES * start, end - start).sort();
  });

  constructor(saved?: { readonly bytes: Uint8Array; readonly secret: string }) {
    if (saved === undefined) return;
    const { bytes, secret } = saved;
    this.#pairs = new Uint32Array(new Uint8Array(bytes).buffer);
    this.#count = bytes.length / PAIR_BYTES;
    this.#runs = new SortedRuns(() => undefined, this.#count);
    const halves = [secret.slice(0, SECRET_DIGITS / 2), secret.slice(SECRET_DIGITS / 2)];
    const [k0 = 0, k1 = 0] = halves.map((half) => Number.parseInt(half, 16) | 0);
    this.#secret = [k0, k1];
  }

  /** Entries must be added in offset order. */
  add(key: string, offset: number): void {
    const at = 2 * this.#count++;
    if (at === this.#pairs.length) {
      const pairs = new Uint32Array(2 * at);
      pairs.set(this.#pairs);
      this.#pairs = pairs;
    }
    this.#pairs[at] = offset;
    this.#pairs[at + 1] = hashKey(key);
    this.#runs.grown(this.#count);
  }

  /** Serializes the index. No entries may be added afterwards. */
  toBytes(): { readonly bytes: Uint8Array; readonly secret: string } {
    this.#runs.end(this.#count);
    const bytes = new Uint8Array(this.#pairs.buffer, 0, PAIR_BYTES * this.#count);
    const secret = hashSecret.map((half) => (half >>> 0).toString(16).padStart(SECRET_DIGITS / 2, '0'));
    return { bytes, secret: secret.join('') };
  }

  /** Yields, in order, the offsets at or after `offset` of the entries whose key has the same hash as this key. */
  *find(key: string, offset: number): Generator<number, undefined> {
    const hash = this.#hashOf(key);
    for (const [start, end] of this.#runs.of(this.#count)) {
      for (let i = this.#lowerBound(start, end, hash, offset); i < end; i++) {
        if (this.#pairs[2 * i + 1] !== hash) break;
        yield this.#pairs[2 * i] as number;
      }
    }
    return undefined;
  }

  /** Returns the offset of the last entry below `offset` whose key has the same hash as this key, or null. */
  findLast(key: string, offset: number): number | null {
    const hash = this.#hashOf(key);
    for (const [start, end] of this.#runs.of(this.#count).toReversed()) {
      const i = this.#lowerBound(start, end, hash, offset) - 1;
      if (i >= start && this.#pairs[2 * i + 1] === hash) return this.#pairs[2 * i] as number;
    }
    return null;
  }

  #hashOf(key: string): number {
    return (this.#secret === null ? hashKey(key) : halfSipHash(key, ...this.#secret)) >>> 0;
  }

  #lowerBound(start: number, end: number, hash: number, offset: number): number {
    let low = start;
    let high = end;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#pairs[2 * middle + 1] as number;
      if (found < hash || (found === hash && (this.#pairs[2 * middle] as number) < offset)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
