/** The links that an item needs to be in a `RecencyList`. */
export interface Linked<T> {
  older: T | null;
  newer: T | null;
}

/**
 * An intrusive linked list of items in order of last use. A `Map` is also ordered, but finding its first
 * entry gets slower as more entries are moved.
 */
export class RecencyList<T extends Linked<T>> {
  oldest: T | null = null;
  #newest: T | null = null;

  /** Appends an item, which must not be in any list. */
  push(item: T): void {
    item.older = this.#newest;
    if (this.#newest === null) this.oldest = item;
    else this.#newest.newer = item;
    this.#newest = item;
  }

  /** Removes an item, which must be in this list. */
  remove(item: T): void {
    const { older, newer } = item;
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    item.older = null;
    item.newer = null;
  }
}
