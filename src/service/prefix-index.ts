import { PrefixTree } from '../base/prefix-tree.ts';

/** Things that stand under prefixes of keys, to be found by a key. That takes one pass over the key at most, however many things there are. */
export class PrefixIndex<T> {
  readonly #groups = new Map<string, Set<T>>();
  readonly #prefixes = new PrefixTree();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(prefix: string, item: T): void {
    let group = this.#groups.get(prefix);
    if (group === undefined) {
      group = new Set();
      this.#groups.set(prefix, group);
      this.#prefixes.add(prefix);
    }
    this.#size -= group.size;
    group.add(item);
    this.#size += group.size;
  }

  has(prefix: string, item: T): boolean {
    return this.#groups.get(prefix)?.has(item) === true;
  }

  /** Whether it was there. */
  delete(prefix: string, item: T): boolean {
    const group = this.#groups.get(prefix);
    if (group === undefined || !group.delete(item)) return false;
    this.#size--;
    if (group.size > 0) return true;
    this.#groups.delete(prefix);
    this.#prefixes.delete(prefix);
    return true;
  }

  /** All whose prefix the key begins with. */
  matching(key: string): readonly T[] {
    const prefixes = this.#prefixes.prefixesOf(key);
    return prefixes.length === 0 ? none : prefixes.flatMap((prefix) => [...(this.#groups.get(prefix) ?? [])]);
  }

  /** All. Those that are added or deleted meanwhile do no harm. */
  *[Symbol.iterator](): Generator<T, undefined> {
    for (const group of this.#groups.values()) yield* group;
  }
}

const none: readonly never[] = [];
