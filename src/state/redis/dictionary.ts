/** The map that holds the fields of a hash, and the members of a set or sorted set. */
import { copyText, hashText, sortable32 } from '../../api/redis/encoding.ts';
import type { Collection } from './collection.ts';
import { ENTRY_OVERHEAD_BYTES } from '../pages/node.ts';
import type { Tree } from './tree.ts';
import { COST, costOfBytes, costOfComparing, costOfSorting } from './work.ts';

export type Entry = [key: string, value: string];

export type Wanted = 'keys' | 'values' | 'both';

/** The entries whose hashes are at least `from` and below `to`. */
export interface HashRange {
  readonly from: number;
  readonly to: number;
}

const HASHED = 'h';
const INSERTION_ORDER = 'i';
export const HASH_BYTES = 4;
const HASHES = 2 ** 32;
/** The share of the working set that the entries of one range of hashes take, and that of one call of HSCAN. */
const RANGE_SHARE = 1 / 64;
const PAGE_SHARE = 1 / 2;
/** Finding a range in a dictionary costs about as much as reading this many bytes of it. */
const RANGE_BYTES_MIN = 16 * 1024;
/** From this many on, entries are visited in the order of their pages. Otherwise a page could leave the working set between its uses. */
const ORDERED_ENTRIES_MIN = 128;

/**
 * The first tree of a hash, set or sorted set, as a map. While it fits into one node it keeps the order of insertion, as Redis does.
 * From then on, each key starts with its hash: that makes a SCAN cursor a plain number, and keeps the keys in branches short however
 * long the members are.
 */
export class Dictionary {
  readonly collection: Collection;
  readonly #tree: Tree;
  /** The last key that was hashed. The tree recognizes the identical string at once. */
  #lastKey: string | null = null;
  #lastHashed = '';

  constructor(collection: Collection) {
    this.collection = collection;
    this.#tree = collection.trees[0];
  }

  get size(): number {
    return this.#tree.count;
  }

  get isHashed(): boolean {
    return this.collection.meta === HASHED;
  }

  /** Whether a small set is listed in the order of insertion, even if all its members are integers. */
  get keepsInsertionOrder(): boolean {
    return this.collection.meta === INSERTION_ORDER;
  }

  /** Sets `keepsInsertionOrder`, for as long as the dictionary is not hashed. */
  keepInsertionOrder(): void {
    if (!this.isHashed) this.collection.meta = INSERTION_ORDER;
  }

  /** Replaces the contents of a set. */
  refill(members: readonly string[]): void {
    this.#tree.remove(0, this.size);
    this.collection.meta = '';
    for (const member of members) this.set(member, '');
  }

  /** The approximate memory that all entries would take. */
  get memoryBytes(): number {
    return this.#tree.bytes + ENTRY_OVERHEAD_BYTES * this.size;
  }

  get(key: string): string | undefined {
    if (this.isHashed) return this.#tree.get(this.#hashed(key));
    const index = this.#indexOf(key);
    return index < 0 ? undefined : this.#tree.valueAt(index);
  }

  /** The index of a key that exists. */
  indexOf(key: string): number {
    return this.isHashed ? this.#tree.rank(this.#hashed(key)) : this.#indexOf(key);
  }

  /** Returns the previous value. */
  set(key: string, value: string): string | undefined {
    const tree = this.#tree;
    if (this.isHashed) return tree.set(this.#hashed(key), value);
    const index = this.#indexOf(key);
    const old = index < 0 ? undefined : tree.valueAt(index);
    if (index < 0) tree.insertAt(tree.count, key, value);
    else tree.replaceAt(index, value);
    if (!tree.isFlat) {
      const entries = this.entries();
      tree.remove(0, tree.count);
      this.collection.meta = HASHED;
      for (const entry of entries) this.set(...entry);
    }
    return old;
  }

  /** Returns the previous value. */
  delete(key: string): string | undefined {
    if (this.isHashed) return this.#tree.delete(this.#hashed(key));
    const index = this.#indexOf(key);
    if (index < 0) return undefined;
    const old = this.#tree.valueAt(index);
    this.#tree.remove(index, index + 1);
    return old;
  }

  /** Returns the number of keys that existed. */
  deleteAll(keys: readonly string[]): number {
    const before = this.size;
    this.mapKeys(keys, (key) => void this.delete(key));
    return before - this.size;
  }

  /** Like `keys.map`, for an action on the entry of each key. Only equal keys are sure to be visited in the given order. */
  mapKeys<T>(keys: readonly string[], action: (key: string, at: number) => T): T[] {
    if (!this.isOrdered(keys.length)) return keys.map(action);
    const results: T[] = [];
    // A small dictionary keeps the order of insertion.
    for (let at = 0; at < keys.length && !this.isHashed; at++) results.push(action(keys[at] as string, at));
    const first = results.length;
    const hashes = keys.slice(first).map(hashText);
    return results.concat(this.#mapAscending(hashes, (at) => action(keys[first + at] as string, first + at)));
  }

  /** Like `collect`, for the entries at `count` indexes. `indexAt` is called for each position in order. */
  collectAt(wanted: Wanted, count: number, indexAt: (at: number) => number): Entry[] {
    const entryAt = (index: number): Entry => this.collect(wanted, index, index + 1)[0] as Entry;
    // Repetitions earn no work, so the budget would not cover sorting them.
    if (!this.isOrdered(count) || count > this.size)
      return Array.from({ length: count }, (_, at) => entryAt(indexAt(at)));
    const indexes = Array.from({ length: count }, (_, at) => indexAt(at));
    return this.#mapAscending(indexes, (at) => entryAt(indexes[at] as number));
  }

  /** Whether reading all entries costs less than looking up this many of them. */
  isFasterToScan(lookups: number): boolean {
    return this.isHashed && lookups > this.#tree.leafCount;
  }

  deleteWhere(isDeleted: (key: string, value: string) => boolean): void {
    const skipped = this.isHashed ? HASH_BYTES : 0;
    this.#tree.removeWhere(0, this.size, (key, value) => isDeleted(key.slice(skipped), value));
  }

  /** Visits the entries from index `from` up to `to`. */
  scan(from: number, to: number, visit: (key: string, value: string) => void): void {
    const skipped = this.isHashed ? HASH_BYTES : 0;
    this.#tree.scan(from, to, false, (key, value) => {
      visit(key.slice(skipped), value);
    });
  }

  entries(from = 0, to = this.size): Entry[] {
    const entries: Entry[] = [];
    this.scan(from, to, (key, value) => entries.push([key, value]));
    return entries;
  }

  /** Like `entries`, for a reply that contains their keys, their values or both. What it does not contain is left empty. */
  collect(wanted: Wanted, from = 0, to = this.size, isIncluded?: (key: string) => boolean): Entry[] {
    const entries: Entry[] = [];
    this.scan(from, to, (key, value) => {
      if (isIncluded?.(key) === false) return;
      const entry: Entry =
        wanted === 'both'
          ? [key, value]
          : wanted === 'keys'
            ? [without(value, key), '']
            : ['', without(key, value)];
      this.collection.work.collect(entry[0].length + entry[1].length, 3);
      entries.push(entry);
    });
    return entries;
  }

  entriesIn({ from, to }: HashRange): Entry[] {
    if (to - from === HASHES) return this.entries();
    if (this.isHashed) return this.entries(this.#countBelow(from), this.#countBelow(to));
    this.collection.work.charge(costOfBytes(this.#tree.bytes));
    return this.entries().filter(([key]) => hashText(key) >= from && hashText(key) < to);
  }

  /** Returns about `wanted` entries whose hashes are at least `cursor`, and the cursor of the rest: 0 if there is none. */
  page(cursor: number, wanted: number): { entries: Entry[]; cursor: number } {
    const tree = this.#tree;
    if (!this.isHashed) return { entries: this.entries(), cursor: 0 };
    const { workingSetBytes } = this.collection;
    const fitting = Math.ceil((PAGE_SHARE * workingSetBytes * this.size) / tree.bytes);
    const count = Math.min(wanted, fitting);
    const from = this.#countBelow(cursor);
    if (from + count >= this.size) return { entries: this.entries(from), cursor: 0 };
    // Entries with the same hash belong to one page.
    const next = hashText(tree.keyAt(from + count - 1).slice(HASH_BYTES)) + 1;
    const to = this.#countBelow(next);
    return { entries: this.entries(from, to), cursor: to === this.size ? 0 : next };
  }

  /** Whether this many entries are visited in the order of their pages. */
  isOrdered(count: number): boolean {
    return count >= ORDERED_ENTRIES_MIN;
  }

  /** Maps the positions of `ranks`, starting with that of the lowest. */
  #mapAscending<T>(ranks: readonly number[], action: (at: number) => T): T[] {
    const { work } = this.collection;
    work.charge(costOfSorting(ranks.length));
    const order = ranks
      .map((_, at) => at)
      .sort(work.pulsing((a, b) => (ranks[a] as number) - (ranks[b] as number)));
    const results = new Array<T>(ranks.length);
    for (const at of order) results[at] = action(at);
    return results;
  }

  #countBelow(hash: number): number {
    return hash >= HASHES ? this.size : this.#tree.rank(sortable32(hash));
  }

  #hashed(key: string): string {
    this.collection.work.charge(costOfBytes(key.length));
    if (key !== this.#lastKey) {
      this.#lastKey = key;
      this.#lastHashed = sortable32(hashText(key)) + key;
    }
    return this.#lastHashed;
  }

  #indexOf(key: string): number {
    this.collection.work.charge(COST.element + this.size + costOfComparing(key.length));
    return this.#tree.indexOf(key);
  }
}

/**
 * Divides the hashes into ranges, so that the entries that these dictionaries have in one range take little memory. A member is in the
 * same range in all dictionaries, so unions, intersections and differences can be computed range by range.
 */
export function hashRanges(dictionaries: readonly Dictionary[]): HashRange[] {
  const { workingSetBytes } = (dictionaries[0] as Dictionary).collection;
  const bytes = dictionaries.reduce((sum, { memoryBytes }) => sum + memoryBytes, 0);
  const rangeBytes = Math.max(RANGE_SHARE * workingSetBytes, RANGE_BYTES_MIN * dictionaries.length);
  const length = Math.max(1, Math.ceil(bytes / rangeBytes));
  const boundAt = (at: number): number => Math.floor((HASHES * at) / length);
  return Array.from({ length }, (_, at) => ({ from: boundAt(at), to: boundAt(at + 1) }));
}

/** A part of a string keeps the whole page in memory, so it is copied if the part that is not needed is much larger. */
const without = (unneeded: string, text: string): string =>
  unneeded.length > 256 + text.length ? copyText(text) : text;
