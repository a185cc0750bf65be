import { PrefixTree } from '../../../base/prefix-tree.ts';
import type { KeyRange } from '../../../api/access-change.ts';
import { prefixEnd } from '../../../api/transaction.ts';

/** Items indexed by key prefixes. A lookup takes at most one pass over the key, regardless of the number of items. */
export class PrefixIndex<T extends { readonly prefixes: readonly string[] }> {
  readonly items = new Set<T>();
  readonly #groups = new Map<string, Set<T>>();
  readonly #prefixes = new PrefixTree();

  /** The number of distinct prefixes. */
  get prefixCount(): number {
    return this.#groups.size;
  }

  add(item: T): void {
    this.items.add(item);
    for (const prefix of item.prefixes) {
      const group = this.#groups.get(prefix);
      if (group !== undefined) group.add(item);
      else {
        this.#groups.set(prefix, new Set([item]));
        this.#prefixes.add(prefix);
      }
    }
  }

  delete(item: T): void {
    this.items.delete(item);
    for (const prefix of item.prefixes) {
      const group = this.#groups.get(prefix);
      if (group?.delete(item) !== true || group.size > 0) continue;
      this.#groups.delete(prefix);
      this.#prefixes.delete(prefix);
    }
  }

  /** The items with a prefix of this key, once for each such prefix. */
  matching(key: string): readonly T[] {
    const prefixes = this.#prefixes.prefixesOf(key);
    return prefixes.length === 0 ? none : prefixes.flatMap((prefix) => [...(this.#groups.get(prefix) ?? [])]);
  }
}

const none: readonly never[] = [];

/** A range that needs more prefixes is indexed by their common prefix. */
const PREFIXES_MAX = 16;

/** Prefixes that cover all keys of a range, and few other keys. */
export function prefixesOf({ start, end }: KeyRange): readonly string[] {
  if (end === `${start}\0` || end === prefixEnd(start)) return [start];
  if (end === null) return [''];
  let length = 0;
  while (length < start.length && start[length] === end[length]) length++;
  const common = start.slice(0, length);
  const first = start.charCodeAt(length);
  const last = end.charCodeAt(length) - (end.length === length + 1 ? 1 : 0);
  if (length === start.length || last - first >= PREFIXES_MAX) return [common];
  return Array.from({ length: last - first + 1 }, (_, i) => common + String.fromCharCode(first + i));
}
