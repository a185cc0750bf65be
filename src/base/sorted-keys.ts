const BLOCK_KEYS_MAX = 128;

/**
 * A sorted set of keys, stored in small blocks so that an insertion moves little data and never
 * sorts the whole set. It must not be modified during a scan.
 */
export class SortedKeys {
  /** No block is empty, except the single block of an empty set. */
  readonly #blocks: string[][] = [[]];
  /**
   * The highest key that belongs to each block but the last; it may have been removed. Searching this array causes fewer
   * processor cache misses than looking into the blocks.
   */
  #bounds: string[] = [];

  /** Creates a set from keys, which must be distinct. */
  static of(keys: readonly string[]): SortedKeys {
    const sorted = keys.toSorted();
    const set = new SortedKeys();
    for (let at = 0; at < sorted.length; at += BLOCK_KEYS_MAX / 2) {
      set.#blocks.push(sorted.slice(at, at + BLOCK_KEYS_MAX / 2));
    }
    if (set.#blocks.length > 1) set.#blocks.shift();
    set.#bounds = set.#blocks.slice(0, -1).map((block) => block.at(-1) as string);
    return set;
  }

  /** Inserts a key. Returns false if it is already present. */
  add(key: string): boolean {
    const at = this.#blockFor(key);
    const block = this.#block(at);
    const index = lowerBound(block, key);
    if (block[index] === key) return false;
    if (index === block.length) block.push(key);
    else block.splice(index, 0, key);
    if (block.length > BLOCK_KEYS_MAX) {
      this.#blocks.splice(at + 1, 0, block.splice(block.length >> 1));
      this.#bounds.splice(at, 0, block.at(-1) as string);
    }
    return true;
  }

  /** Returns false if the key is absent. */
  remove(key: string): boolean {
    const at = this.#blockFor(key);
    const block = this.#block(at);
    const index = lowerBound(block, key);
    if (block[index] !== key) return false;
    block.splice(index, 1);
    if (block.length > 0 || this.#blocks.length === 1) return true;
    this.#blocks.splice(at, 1);
    this.#bounds.splice(Math.min(at, this.#bounds.length - 1), 1);
    return true;
  }

  /** Yields the keys from `start` (inclusive) to `end` (exclusive), in ascending or descending order. */
  *scan(start: string, end: string, reverse: boolean): Generator<string, undefined> {
    let at = this.#blockFor(reverse ? end : start);
    let index = lowerBound(this.#block(at), reverse ? end : start);
    if (reverse) index--;
    for (;;) {
      const block = this.#blocks[at];
      if (block === undefined) return undefined;
      const key = block[index];
      if (key === undefined) {
        at += reverse ? -1 : 1;
        index = reverse ? (this.#blocks[at]?.length ?? 0) - 1 : 0;
        continue;
      }
      if (reverse ? key < start : key >= end) return undefined;
      yield key;
      index += reverse ? -1 : 1;
    }
  }

  /** Returns the index of the block that the key belongs to. */
  #blockFor(key: string): number {
    return lowerBound(this.#bounds, key);
  }

  #block(at: number): string[] {
    return this.#blocks[at] ?? [];
  }
}

/** Returns the index of the first of the sorted `keys` that is not less than `key`. */
export function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  const last = keys.at(-1);
  // Fast path: keys that contain a timestamp or counter arrive in order.
  if (last === undefined || last < key) return high;
  while (low < high) {
    const middle = (low + high) >> 1;
    const candidate = keys[middle];
    if (candidate !== undefined && candidate < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function commonPrefix(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, length);
}
