import { halfSipHash, hashKey, hashSecret } from '../../base/key-hash.ts';

/** So many entries are sorted at once, and then never again: a millisecond's work. */
const RUN_ENTRIES = 16 * 1024;
/** Until then, what is new is sorted with what came before it and is at most so many times as long. */
const MERGED_TIMES = 2;

/**
 * Keeps a growing list in sorted runs, each of which begins with what came after the one before it. What is new is sorted when there is enough
 * of it, or when somebody looks.
 */
export class SortedRuns {
  /** Where they end; the first one begins at 0. */
  readonly #ends: number[] = [];
  readonly #sort: (start: number, end: number) => void;

  /** So much of the list was sorted before, to its end. */
  constructor(sort: (start: number, end: number) => void, sorted = 0) {
    this.#sort = sort;
    for (let end = 0; end < sorted;) {
      end = Math.min(end + RUN_ENTRIES, sorted);
      this.#ends.push(end);
    }
  }

  /** The list has this length now. */
  grown(length: number): void {
    if (length % RUN_ENTRIES === 0) this.#settle(length, true);
  }

  /** The runs of a list of this length. */
  of(length: number): [start: number, end: number][] {
    this.#settle(length, false);
    return this.#ends.map((end, i) => [this.#ends[i - 1] ?? 0, end]);
  }

  /** The list grows no longer. */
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
 * Tells where entries of a key are, by its hash: pairs of 32 bits each, the place and the hash, which sort as numbers of 64 bits by
 * hash and then by place.
 */
export class KeyIndex {
  #pairs = new Uint32Array(2 * ENTRIES_AT_START);
  #count = 0;
  /** That the keys were hashed with; null: this process's own. */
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

  /** Entries come in the order of their places. */
  add(key: string, place: number): void {
    const at = 2 * this.#count++;
    if (at === this.#pairs.length) {
      const pairs = new Uint32Array(2 * at);
      pairs.set(this.#pairs);
      this.#pairs = pairs;
    }
    this.#pairs[at] = place;
    this.#pairs[at + 1] = hashKey(key);
    this.#runs.grown(this.#count);
  }

  /** All of it, to be saved. No entry comes any more. */
  toBytes(): { readonly bytes: Uint8Array; readonly secret: string } {
    this.#runs.end(this.#count);
    const bytes = new Uint8Array(this.#pairs.buffer, 0, PAIR_BYTES * this.#count);
    const secret = hashSecret.map((half) => (half >>> 0).toString(16).padStart(SECRET_DIGITS / 2, '0'));
    return { bytes, secret: secret.join('') };
  }

  /** Where entries are from `place` on that are of this key, or of another one with the same hash, in their order. */
  *find(key: string, place: number): Generator<number, undefined> {
    const hash = this.#hashOf(key);
    for (const [start, end] of this.#runs.of(this.#count)) {
      for (let i = this.#lowerBound(start, end, hash, place); i < end; i++) {
        if (this.#pairs[2 * i + 1] !== hash) break;
        yield this.#pairs[2 * i] as number;
      }
    }
    return undefined;
  }

  /** The offset of the last entry below `place` whose key has the same hash as this key; null if there is none. */
  findLast(key: string, place: number): number | null {
    const hash = this.#hashOf(key);
    for (const [start, end] of this.#runs.of(this.#count).toReversed()) {
      const i = this.#lowerBound(start, end, hash, place) - 1;
      if (i >= start && this.#pairs[2 * i + 1] === hash) return this.#pairs[2 * i] as number;
    }
    return null;
  }

  #hashOf(key: string): number {
    return (this.#secret === null ? hashKey(key) : halfSipHash(key, ...this.#secret)) >>> 0;
  }

  #lowerBound(start: number, end: number, hash: number, place: number): number {
    let low = start;
    let high = end;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#pairs[2 * middle + 1] as number;
      if (found < hash || (found === hash && (this.#pairs[2 * middle] as number) < place)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
