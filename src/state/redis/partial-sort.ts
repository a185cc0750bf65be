/**
 * Computes which elements Redis selects for SORT with BY and LIMIT, and in which order. Redis then uses the quicksort of Bentley and
 * McIlroy ("Engineering a Sort Function", 1993). That is deterministic but not stable, so only the same exchanges give its order of ties.
 */
import type { Work } from './work.ts';

/** The paper's thresholds: shorter ranges are sorted by insertion, and longer ones take their pivot from three or nine samples. */
const PARTITIONED_MIN = 7;
const THREE_SAMPLES_MAX = 40;

/** The positions from `start` up to `end`. */
type Range = readonly [start: number, end: number];

/** Returns the indexes of the ranks that sorting puts at the positions from `from` up to `to`. Equal ranks are ties. */
export function partialSort(ranks: Uint32Array, from: number, to: number, work: Work): Uint32Array {
  const order = new Permutation(ranks);
  const unsorted: Range[] = [[0, ranks.length]];
  for (let range = unsorted.pop(); range !== undefined; range = unsorted.pop()) {
    const [start, end] = range;
    if (end <= from || start >= to) continue;
    work.charge(end - start);
    if (end - start < PARTITIONED_MIN) order.sortByInsertion(range);
    else unsorted.push(...order.partition(range));
  }
  return order.indexes.subarray(from, to);
}

class Permutation {
  readonly indexes: Uint32Array;
  readonly #ranks: Uint32Array;

  constructor(ranks: Uint32Array) {
    this.#ranks = ranks;
    this.indexes = ranks.map((_, index) => index);
  }

  sortByInsertion([start, end]: Range): void {
    for (let next = start + 1; next < end; next++)
      for (let at = next; at > start && this.#rankAt(at - 1) > this.#rankAt(at); at--) this.#swap(at - 1, at);
  }

  /** Moves the pivot and its ties between the lower and the higher ranks, and returns the ranges of those. */
  partition(range: Range): [lower: Range, higher: Range] {
    const [start, end] = range;
    this.#swap(start, this.#pivotOf(range));
    const pivot = this.#rankAt(start);
    // Two scans approach each other, and collect ties at the ends of the range: before `lowerStart`, and from `higherEnd`.
    let [lowerStart, left, right, higherEnd] = [start + 1, start + 1, end - 1, end];
    while (left <= right)
      if (this.#rankAt(left) < pivot) left++;
      else if (this.#rankAt(left) === pivot) this.#swap(lowerStart++, left++);
      else if (this.#rankAt(right) > pivot) right--;
      else if (this.#rankAt(right) === pivot) this.#swap(--higherEnd, right--);
      else this.#swap(left++, right--);
    this.#exchangeParts(start, lowerStart, left);
    this.#exchangeParts(left, higherEnd, end);
    return [
      [start, start + (left - lowerStart)],
      [end - (higherEnd - left), end],
    ];
  }

  #pivotOf([start, end]: Range): number {
    const length = end - start;
    const [middle, last] = [start + (length >>> 1), end - 1];
    if (length === PARTITIONED_MIN) return middle;
    if (length <= THREE_SAMPLES_MAX) return this.#median(start, middle, last);
    const step = length >>> 3;
    const around = (at: number): number => this.#median(at - step, at, at + step);
    return this.#median(around(start + step), around(middle), around(last - step));
  }

  /** The position with the median rank. Which one it is among ties affects the result. */
  #median(first: number, second: number, third: number): number {
    const [a, b, c] = [this.#rankAt(first), this.#rankAt(second), this.#rankAt(third)];
    if (a < b ? b < c : b > c) return second;
    return a < b === a < c ? third : first;
  }

  /** Exchanges the parts before and from `border`, by swapping the shorter one with the far end of the other. */
  #exchangeParts(start: number, border: number, end: number): void {
    const count = Math.min(border - start, end - border);
    for (let at = 0; at < count; at++) this.#swap(start + at, end - count + at);
  }

  #rankAt(position: number): number {
    return this.#ranks[this.indexes[position] as number] as number;
  }

  #swap(first: number, second: number): void {
    const { indexes } = this;
    [indexes[first], indexes[second]] = [indexes[second] as number, indexes[first] as number];
  }
}
