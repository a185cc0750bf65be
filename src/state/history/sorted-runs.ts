/**
 * An index is a list of consecutive runs, each of which is sorted. Entries with the same key are in the order of their arrival, within
 * a run and from one run to the next.
 */

/** Up to release 5, a segment was sealed with runs of this length. An index that is one run can be searched as such runs too. */
const RUN_ENTRIES = 16 * 1024;
/** New entries are merged with each preceding run that is at most this many times as long. */
const MERGED_TIMES = 2;
/** From this length, a radix sort is faster than the built-in one. */
const RADIX_PAIRS_MIN = 512;

export type Run = readonly [start: number, end: number];

/** The runs of a sealed index with `length` entries. */
export function sealedRuns(length: number, isOneRun: boolean): Run[] {
  const step = isOneRun ? length : RUN_ENTRIES;
  const runs: Run[] = [];
  for (let start = 0; start < length; start += step) runs.push([start, Math.min(start + step, length)]);
  return runs;
}

export interface Sorter {
  /** The number of new entries that one step sorts and merges. It bounds the pause, and a larger one saves merges. */
  readonly batchEntries: number;
  sort(start: number, end: number): void;
  /** Merges the run from `middle` to `end` into the run before it, which starts at 0. */
  merge(middle: number, end: number): void;
}

/**
 * The runs of a list that may grow. Sorting a whole index would block the event loop, so each batch of new entries is merged into the
 * first run. The entries after that run are sorted only when the list is read.
 */
export class SortedRuns {
  #runs: readonly Run[];
  /** The end of the last batch. */
  #merged = 0;
  readonly #sorter: Sorter;

  /** `runs` are sorted already, and such a list must not grow. */
  constructor(sorter: Sorter, runs: readonly Run[] = []) {
    this.#sorter = sorter;
    this.#runs = runs;
  }

  /** Call this after each new entry. */
  grown(length: number): void {
    if (length - this.#merged >= this.#sorter.batchEntries) this.end(length);
  }

  /** Sorts any new entries, and returns the runs that cover the `length` entries of the list. */
  of(length: number): readonly Run[] {
    let start = this.#runs.at(-1)?.[1] ?? 0;
    if (start === length) return this.#runs;
    for (const [before] of this.#runs.toReversed()) {
      if (before < this.#merged || start - before > MERGED_TIMES * (length - start)) break;
      start = before;
    }
    this.#sorter.sort(start, length);
    this.#runs = [...this.#runs.filter(([, end]) => end <= start), [start, length]];
    return this.#runs;
  }

  /** Ends the current batch, which makes the whole list one run. */
  end(length: number): void {
    if (this.#merged === length) return;
    this.#sorter.sort(this.#merged, length);
    this.#sorter.merge(this.#merged, length);
    this.#merged = length;
    this.#runs = [[0, length]];
  }
}

/** See `Sorter.merge` and `sortPairs`. */
export function mergePairs(words: Uint32Array, middle: number, end: number): void {
  const batch = words.slice(2 * middle, 2 * end);
  let from = 2 * middle;
  for (let left = batch.length; left > 0; left -= 2) {
    const second = batch[left - 1] as number;
    for (; from > 0 && (words[from - 1] as number) > second; from -= 2) {
      words[from + left - 1] = words[from - 1] as number;
      words[from + left - 2] = words[from - 2] as number;
    }
    words[from + left - 1] = second;
    words[from + left - 2] = batch[left - 2] as number;
  }
}

/** Sorts a range of pairs of words by their second word. Two that tie and are in the order of their first words stay so. */
export function sortPairs(words: Uint32Array, start: number, end: number): void {
  if (end - start < RADIX_PAIRS_MIN)
    return void new BigUint64Array(words.buffer, words.byteOffset + 8 * start, end - start).sort();
  const pairs = words.subarray(2 * start, 2 * end);
  const other = new Uint32Array(pairs.length);
  for (const shift of [0, 16]) {
    sortByByte(pairs, other, shift);
    sortByByte(other, pairs, shift + 8);
  }
}

/** One stable pass of a radix sort. */
function sortByByte(from: Uint32Array, to: Uint32Array, shift: number): void {
  const starts = new Int32Array(256 + 1);
  for (let i = 1; i < from.length; i += 2)
    (starts[(((from[i] as number) >>> shift) & 0xff) + 1] as number) += 2;
  for (let byte = 1; byte < 256; byte++) (starts[byte] as number) += starts[byte - 1] as number;
  for (let i = 0; i < from.length; i += 2) {
    const byte = ((from[i + 1] as number) >>> shift) & 0xff;
    const at = starts[byte] as number;
    starts[byte] = at + 2;
    to[at] = from[i] as number;
    to[at + 1] = from[i + 1] as number;
  }
}
