import type { StateKey } from './store.ts';

const RANGES_MAX = 256;

/**
 * Ranges between adjacent keys of one state. Polls and scripts ask for the same absent keys again and again, and a queue asks
 * for many that lie next to each other: the keys of its new jobs.
 */
export class AbsentRanges {
  /** The exclusive lower and upper bound of each range, in ascending order. */
  #bounds: StateKey[] = [];

  has(key: StateKey): boolean {
    const at = this.#firstEndingAbove(key);
    return at < this.#bounds.length && (this.#bounds[at] as StateKey) < key;
  }

  /** Records that no key lies between two keys. The range must not overlap a known one. */
  add(low: StateKey, high: StateKey): void {
    if (this.#bounds.length >= 2 * RANGES_MAX) this.clear();
    this.#bounds.splice(this.#firstEndingAbove(low), 0, low, high);
  }

  clear(): void {
    this.#bounds = [];
  }

  /** Returns the index of that range's lower bound. */
  #firstEndingAbove(key: StateKey): number {
    let low = 0;
    for (let high = this.#bounds.length >> 1; low < high;) {
      const middle = (low + high) >> 1;
      if ((this.#bounds[2 * middle + 1] as StateKey) > key) high = middle;
      else low = middle + 1;
    }
    return 2 * low;
  }
}
