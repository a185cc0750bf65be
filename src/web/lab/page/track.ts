/** A value that changes over time. Values must be added in chronological order. */
export class Track<T> {
  readonly #times: number[] = [];
  readonly #values: T[] = [];
  /** The index found by the last lookup. The next lookup usually has the same result. */
  #at = 0;

  add(atMs: number, value: T): void {
    this.#times.push(atMs);
    this.#values.push(value);
  }

  /** Returns the value at the given time, or undefined before the first value. */
  at(ms: number): T | undefined {
    const next = this.#times[this.#at + 1] ?? Infinity;
    const isCached = (this.#times[this.#at] ?? Infinity) <= ms && ms < next;
    if (!isCached) this.#at = countUpTo(this.#times, ms) - 1;
    return this.#values[this.#at];
  }
}

/** Counts the elements of the sorted array `times` that are at most `ms`. */
export function countUpTo(times: readonly number[], ms: number): number {
  let from = 0;
  let to = times.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((times[middle] ?? Infinity) <= ms) from = middle + 1;
    else to = middle;
  }
  return from;
}
