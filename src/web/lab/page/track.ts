/** Values that something had one after the other. Times never fall. */
export class Track<T> {
  readonly #times: number[] = [];
  readonly #values: T[] = [];
  /** Where the last look ended: the next one is mostly near. */
  #at = 0;

  add(atMs: number, value: T): void {
    this.#times.push(atMs);
    this.#values.push(value);
  }

  /** What it was at that moment; undefined before the first. */
  at(ms: number): T | undefined {
    const next = this.#times[this.#at + 1] ?? Infinity;
    const isThere = (this.#times[this.#at] ?? Infinity) <= ms && ms < next;
    if (!isThere) this.#at = countUpTo(this.#times, ms) - 1;
    return this.#values[this.#at];
  }
}

/** How many of the times, which never fall, are not after that moment. */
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
