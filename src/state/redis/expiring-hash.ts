/**
 * A hash whose fields can expire. See docs/adr/0080-expiry-of-hash-fields.md. While any field has an expiry time, the hash has two
 * more trees:
 *
 *     by field    hash of the field, field          → time
 *     by time     time, hash of the field, field    → empty
 *
 * An expired field is hidden, and stays stored until `removeExpired` or `cutExpired`.
 */
import { hashText, Malformed, sortable32 } from '../../api/redis/encoding.ts';
import { timeBase, timeOffsetOf, type TimeBase, type TimeOffsets } from '../format/records.ts';
import type { Collection } from './collection.ts';
import { Dictionary, HASH_BYTES, type Entry, type Wanted } from './dictionary.ts';
import { decodeScore, encodeScore, SCORE_BYTES } from './scores.ts';
import { NODE_BYTES_MAX, type Tree } from './tree.ts';
import { costOfBytes } from './work.ts';

/** What the times of fields refer to. */
export interface FieldClock {
  /** The wall-clock time at log time 0. */
  readonly epochMs: number;
  readonly offsets: TimeOffsets;
  /** Fields that have expired by this log time are hidden. */
  readonly hiddenThroughMs: number;
}

/** The index of that tree in `Collection.trees`. */
export const BY_FIELD_TREE = 1;

/** Finding a live field by its index costs about as much as passing this many expired ones. */
const SKIPPED_PER_SEARCH = 32;
/** Cutting around this many live fields loads or frees a few thousand pages at most. */
const LIVE_FIELDS_MAX = 64;

export class ExpiringHash {
  readonly collection: Collection;
  /** The number of expired fields that `set` has replaced. */
  replacedCount = 0;
  readonly #stored: Dictionary;
  readonly #byField: Tree;
  readonly #byTime: Tree;
  readonly #clock: FieldClock;

  /** The hash need not have expiry times yet. */
  constructor(collection: Collection, clock: FieldClock) {
    this.collection = collection;
    this.#stored = new Dictionary(collection);
    [this.#byField, this.#byTime] = collection.expiryTrees();
    this.#clock = clock;
  }

  /** The number of live fields. */
  get size(): number {
    return this.#stored.size - this.#hiddenCount;
  }

  /** The wall-clock time at which the next live field expires, or null. */
  get nextExpiryMs(): number | null {
    const hidden = this.#hiddenCount;
    return hidden === this.#byTime.count ? null : this.#wallTimeOf(this.#timeAt(hidden));
  }

  get(field: string): string | undefined {
    return this.#isHidden(field) ? undefined : this.#stored.get(field);
  }

  /** The wall-clock time at which a live field expires, or Infinity if it does not. Undefined if there is no such field. */
  expiryOf(field: string): number | undefined {
    const time = this.#timeOf(field);
    if (time === undefined) return this.#stored.get(field) === undefined ? undefined : Infinity;
    return time <= this.#hiddenThrough ? undefined : this.#wallTimeOf(time);
  }

  /** Removes the field's expiry time unless `keepsExpiry`. */
  set(field: string, value: string, keepsExpiry = false): void {
    const isHidden = this.#isHidden(field);
    if (isHidden) this.replacedCount++;
    if (isHidden || !keepsExpiry) this.persist(field);
    this.#stored.set(field, value);
  }

  /** Returns the value of a live field. */
  delete(field: string): string | undefined {
    if (this.#isHidden(field)) return undefined;
    this.persist(field);
    return this.#stored.delete(field);
  }

  /** Returns the number of live fields among them. */
  deleteAll(fields: readonly string[]): number {
    const before = this.size;
    this.mapKeys(fields, (field) => void this.delete(field));
    return before - this.size;
  }

  /** Sets the wall-clock time at which a field expires. All fields move to `base` if that is later in `timeBase` than theirs. */
  expire(field: string, atMs: number, base: TimeBase): void {
    const { timeKey, previous } = this.#replaceTime(field, atMs, base);
    this.addTime(timeKey);
    if (previous !== undefined) this.#summarize(decodeScore(previous));
  }

  /** Like `expire` for a field without a time, but leaves its entry in the tree of times to `addTime`, and returns the key for that. */
  beginExpiry(field: string, atMs: number, base: TimeBase): string {
    return this.#replaceTime(field, atMs, base).timeKey;
  }

  /** The hash cannot be read or changed otherwise until this has had all keys of `beginExpiry`. */
  addTime(key: string): void {
    this.#byTime.set(key, '');
  }

  /** Returns the key that the tree of times still lacks, and the encoded time that the field had. */
  #replaceTime(
    field: string,
    atMs: number,
    base: TimeBase,
  ): { timeKey: string; previous: string | undefined } {
    const { epochMs, offsets } = this.#clock;
    const old = this.collection.fieldTimes;
    // The stored times start as wall-clock times, and drift as far as the cluster's clock moves against their base.
    const driftMs = this.#driftMs;
    // As for keys, an imported time from before log time began would end even while the import holds it.
    const time = Math.min(Math.max(atMs, epochMs + 1), Number.MAX_SAFE_INTEGER) - driftMs;
    const key = this.#keyOf(field);
    const encoded = encodeScore(time);
    const previous = this.#byField.set(key, encoded);
    if (previous !== undefined) this.#byTime.delete(previous + key);
    const newBase = Math.max(base, old?.base ?? timeBase.log) as TimeBase;
    this.collection.fieldTimes = {
      base: newBase,
      shiftMs: driftMs - epochMs + timeOffsetOf(newBase, offsets),
      firstMs: Math.min(time, old?.firstMs ?? Infinity),
      lastMs: Math.max(time, old?.lastMs ?? -Infinity),
      count: this.#byField.count,
    };
    return { timeKey: encoded + key, previous };
  }

  /** Removes the expiry time of a field, if it has one. */
  persist(field: string): void {
    if (this.#byField.count === 0) return;
    const key = this.#keyOf(field);
    const previous = this.#byField.delete(key);
    if (previous === undefined) return;
    this.#byTime.delete(previous + key);
    this.#summarize(decodeScore(previous));
  }

  /** Removes expired fields, earliest first, while `mayContinue` returns true. It gets the size of the last one. Returns their number. */
  removeExpired(mayContinue: (bytes: number) => boolean): number {
    const hidden = this.#hiddenCount;
    const { firstMs = NaN } = this.collection.fieldTimes ?? {};
    if (hidden === 0) throw new Malformed();
    let count = 0;
    for (let bytes = 0; count < hidden && (count === 0 || mayContinue(bytes)); count++) {
      const key = this.#byTime.keyAt(count).slice(SCORE_BYTES);
      this.#byField.delete(key);
      bytes = key.length + (this.#stored.delete(key.slice(HASH_BYTES))?.length ?? 0);
    }
    this.#byTime.remove(0, count);
    this.#summarize(firstMs);
    return count;
  }

  /** Whether `cutExpired` is cheaper than `removeExpired`, and short enough for one log entry. */
  get isAlmostExpired(): boolean {
    const [{ bytes, count }] = this.collection.trees;
    // A large field has a page of its own size, so a limit on the pages would not limit the bytes.
    if (bytes > NODE_BYTES_MAX * count) return false;
    return this.#hiddenCount > SKIPPED_PER_SEARCH * LIVE_FIELDS_MAX && this.size <= LIVE_FIELDS_MAX;
  }

  /** Removes all expired fields without reading most of them, by cutting off the subtrees between the live ones. Returns their number. */
  cutExpired(): number {
    const hidden = this.#hiddenCount;
    const { firstMs = NaN } = this.collection.fieldTimes ?? {};
    const [tree] = this.collection.trees;
    const live = Array.from({ length: this.size }, (_, at) =>
      tree.keyAt(this.#storedIndexOf(at, hidden)),
    ).sort();
    keepOnly(tree, live);
    keepOnly(this.#byField, live);
    this.#byTime.remove(0, hidden);
    this.#summarize(firstMs);
    return hidden;
  }

  /** See `Dictionary.mapKeys`. The other trees have the same order, as far as the times are equal. */
  mapKeys<T>(fields: readonly string[], action: (field: string, at: number) => T): T[] {
    return this.#stored.mapKeys(fields, action);
  }

  collect(wanted: Wanted): Entry[] {
    if (this.#isSparse) return this.collectAt(wanted, this.size, (at) => at);
    const isLive = this.#hiddenCount === 0 ? undefined : (field: string) => !this.#isHidden(field);
    return this.#stored.collect(wanted, 0, this.#stored.size, isLive);
  }

  /** See `Dictionary.collectAt`. The indexes count only live fields. */
  collectAt(wanted: Wanted, count: number, indexAt: (at: number) => number): Entry[] {
    const hidden = this.#hiddenCount;
    const storedIndexAt = (at: number): number => this.#storedIndexOf(indexAt(at), hidden);
    return this.#stored.collectAt(wanted, count, hidden === 0 ? indexAt : storedIndexAt);
  }

  /** See `Dictionary.page`. Expired fields make a page shorter. */
  page(cursor: number, wanted: number): ReturnType<Dictionary['page']> {
    const page = this.#stored.page(cursor, wanted);
    if (this.#hiddenCount === 0) return page;
    return { entries: page.entries.filter(([field]) => !this.#isHidden(field)), cursor: page.cursor };
  }

  /** Yields the `rowOf` each live field. It reads `count` fields at a time. */
  *rows(count: number): Generator<readonly string[], void> {
    const [hidden, stored] = [this.#hiddenCount, this.#stored];
    const length = this.#isSparse ? this.size : stored.size;
    for (let from = 0; from < length; from += count) {
      const to = Math.min(length, from + count);
      const entries = this.#isSparse
        ? Array.from({ length: to - from }, (_, at) => this.#storedIndexOf(from + at, hidden)).flatMap(
            (index) => stored.entries(index, index + 1),
          )
        : stored.entries(from, to);
      for (const [field, value] of entries)
        if (hidden === 0 || !this.#isHidden(field)) yield this.rowOf(field, value);
    }
  }

  /** The field, its value and, if it has one, its wall-clock expiry time. */
  rowOf(field: string, value: string): readonly string[] {
    const time = this.#timeOf(field);
    return time === undefined ? [field, value] : [field, value, String(this.#wallTimeOf(time))];
  }

  /** The highest stored time that has expired. */
  get #hiddenThrough(): number {
    const times = this.collection.fieldTimes;
    if (times === null) return -Infinity;
    return this.#clock.hiddenThroughMs + this.#clock.offsets[times.base] - times.shiftMs;
  }

  get #hiddenCount(): number {
    const through = this.#hiddenThrough;
    const { firstMs = Infinity } = this.collection.fieldTimes ?? {};
    return firstMs > through ? 0 : this.#byTime.rank(encodeScore(Math.floor(through) + 1));
  }

  /** Whether searching for the live fields is faster than scanning all. */
  get #isSparse(): boolean {
    return this.#hiddenCount > SKIPPED_PER_SEARCH * this.size;
  }

  /** What turns a stored time into a wall-clock time. */
  get #driftMs(): number {
    const times = this.collection.fieldTimes;
    const { epochMs, offsets } = this.#clock;
    return times === null ? 0 : times.shiftMs - timeOffsetOf(times.base, offsets) + epochMs;
  }

  #wallTimeOf(time: number): number {
    return Math.min(Math.round(time + this.#driftMs), Number.MAX_SAFE_INTEGER);
  }

  #isHidden(field: string): boolean {
    const through = this.#hiddenThrough;
    const { firstMs = Infinity } = this.collection.fieldTimes ?? {};
    return firstMs <= through && (this.#timeOf(field) ?? Infinity) <= through;
  }

  #timeOf(field: string): number | undefined {
    const text = this.#byField.count === 0 ? undefined : this.#byField.get(this.#keyOf(field));
    return text === undefined ? undefined : decodeScore(text);
  }

  #timeAt(index: number): number {
    const time = decodeScore(this.#byTime.keyAt(index));
    if (!Number.isInteger(time)) throw new Malformed();
    return time;
  }

  #keyOf(field: string): string {
    this.collection.work.charge(costOfBytes(field.length));
    return sortable32(hashText(field)) + field;
  }

  /** Updates the summary after a field has lost this time. */
  #summarize(lost: number): void {
    const times = this.collection.fieldTimes;
    const { count } = this.#byTime;
    this.collection.fieldTimes =
      times === null || count === 0
        ? null
        : {
            base: times.base,
            shiftMs: times.shiftMs,
            firstMs: lost === times.firstMs ? this.#timeAt(0) : times.firstMs,
            lastMs: lost === times.lastMs ? this.#timeAt(count - 1) : times.lastMs,
            count,
          };
  }

  /** Converts an index among the live fields to one among all. Those with a time come first, in the order of their times. */
  #storedIndexOf(index: number, hidden: number): number {
    const stored = this.#stored;
    const permanentIndex = index - (this.#byTime.count - hidden);
    if (permanentIndex < 0)
      return stored.indexOf(this.#byTime.keyAt(hidden + index).slice(SCORE_BYTES + HASH_BYTES));
    if (!stored.isHashed) {
      const indexes = stored
        .entries()
        .flatMap(([field], at) => (this.#timeOf(field) === undefined ? at : []));
      return indexes[permanentIndex] ?? stored.size;
    }
    // Both trees have the same order, so the difference of a field's ranks is the number of permanent fields before it.
    const [tree] = this.collection.trees;
    let [low, high] = [permanentIndex, stored.size - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (middle - this.#byField.rank(tree.keyAt(middle)) > permanentIndex) high = middle - 1;
      else low = middle;
    }
    return low;
  }
}

/** Removes all entries except those with these ascending keys, which need not exist. */
function keepOnly(tree: Tree, keys: readonly string[]): void {
  let kept = 0;
  for (const key of keys) {
    tree.remove(kept, tree.rank(key));
    if (tree.get(key) !== undefined) kept++;
  }
  tree.remove(kept, tree.count);
}
