/**
 * A hash, list, set, sorted set or stream, decoded for the requests of one batch. The value of its record is:
 *
 *      0  length    u64   the number of elements
 *      8  bytes     u64   the size of the contents, which quotas count; written as at least the length
 *     16  id        u64   names the pages; 0 if there have never been any
 *     24  for a hash with expiring fields, their summary (`format/field-times.ts`); the last page number, `meta`, and the trees (`tree.ts`)
 *
 * Changes stay in this object until `encode` and `writePages`, except that cached pages change in place (`pages/cached-page.ts`).
 * `end` undoes those changes, so a request that fails leaves no trace once the object is dropped.
 * Only a request that outgrows its working set (`working-set.ts`) writes pages earlier, under numbers that nothing stored refers to.
 */
import { writeUint53 } from '../format/binary.ts';
import { FIELD_TIMES_BYTES, writeFieldTimes, type FieldTimes } from '../format/field-times.ts';
import { COLLECTION, collectionId, EXPIRING_HASH, fieldTimesOf, rawValue } from '../format/records.ts';
import type { CollectionType, StoredType, TimeBase } from '../format/records.ts';
import { Malformed, Writer } from '../../api/redis/encoding.ts';
import { decodePage, pageKey, type PageStore } from '../pages/pages.ts';
import { ByteReader } from '../pages/byte-reader.ts';
import { ENTRY_OVERHEAD_BYTES, workingBytesOf, type Node } from '../pages/node.ts';
import { Tree, type Pages } from './tree.ts';
import { LimitExceeded } from './aborted.ts';
import { UsedPages } from './used-pages.ts';
import { costOfPage, type Work } from './work.ts';
import type { PageHolder } from './working-set.ts';

const TREES: Readonly<Record<CollectionType, number>> = { hash: 1, list: 1, set: 1, zset: 2, stream: 5 };
const EXPIRING_HASH_TREES = 3;

/** A read-only request cannot spill the pages in which it sorts, so they can take only this share of `redisChangesBytesMax`. */
const READ_ONLY_SHARE = 3 / 8;

/** Reads a page of an earlier version that is no longer stored. */
export type RemovedPages = (key: string) => Uint8Array;

export class Collection implements Pages, PageHolder {
  readonly type: CollectionType;
  readonly work: Work;
  /** What the type stores apart from its trees. */
  meta = '';
  /** The first has one entry per element. */
  readonly trees: [Tree, ...Tree[]];
  /** Null unless this is a hash in which a field has an expiry time. */
  fieldTimes: FieldTimes<TimeBase> | null = null;
  id = 0;
  /** The decoded `meta` of a stream, which is kept so that it is decoded once. */
  view: object | undefined = undefined;
  drops = 0;
  #lastPage = 0;
  /** Pages with higher numbers have been created by the current request. */
  #lastCommittedPage = 0;
  readonly #store: PageStore;
  readonly #removed: RemovedPages | undefined;
  /** Null until the current request uses a page. Most collections never have one. */
  #used: UsedPages | null = null;
  /** Whether the current request has saved or freed a page. */
  #hasChanged = false;
  /** Whether it has saved a page since the last spill. */
  #isSpillDue = false;
  #hasSpilled = false;
  /** The branches that have been cut off with everything below them. */
  #detached: (readonly [page: number, height: number])[] | null = null;

  /** Without a record, the collection is empty. */
  constructor(
    type: CollectionType,
    store: PageStore,
    work: Work,
    record?: Uint8Array,
    removed?: RemovedPages,
  ) {
    this.type = type;
    this.#store = store;
    this.#removed = removed;
    this.work = work;
    const value = record && rawValue(record);
    if (record !== undefined) this.fieldTimes = fieldTimesOf(record);
    const reader = value && new ByteReader(value, this.#headerBytes);
    if (record !== undefined && reader !== undefined) {
      this.id = collectionId(record);
      this.#lastPage = this.#lastCommittedPage = reader.number();
      this.meta = reader.text();
    }
    this.trees = [new Tree(this, reader)];
    while (this.trees.length < this.#storedTrees) this.trees.push(new Tree(this, reader));
  }

  get storedType(): StoredType {
    return this.fieldTimes === null ? this.type : EXPIRING_HASH;
  }

  get #headerBytes(): number {
    return COLLECTION.headerBytes + (this.fieldTimes === null ? 0 : FIELD_TIMES_BYTES);
  }

  get #storedTrees(): number {
    return this.fieldTimes === null ? TREES[this.type] : EXPIRING_HASH_TREES;
  }

  /** The further trees of a hash (`expiring-hash.ts`). They are empty, and are not stored, while `fieldTimes` is null. */
  expiryTrees(): readonly [byField: Tree, byTime: Tree] {
    while (this.trees.length < EXPIRING_HASH_TREES) this.trees.push(new Tree(this));
    return this.trees.slice(1) as [Tree, Tree];
  }

  get length(): number {
    return this.trees[0].count;
  }

  get bytes(): number {
    let bytes = this.meta.length;
    for (const tree of this.trees) bytes += tree.bytes;
    return bytes;
  }

  get workingSetBytes(): number {
    return this.#store.workingSetBytes;
  }

  /** The pages that `writePages` will write or remove. */
  get changedPages(): number[] {
    return this.#used?.all.filter(({ isChanged }) => isChanged).map(({ page }) => page) ?? [];
  }

  /** The size of the keys and values in one of `changedPages`, or 0 if the page is new. */
  rewrittenBytesOf(page: number): number {
    if (page > this.#lastCommittedPage) return 0;
    return this.#used?.find(page)?.node?.ownBytes ?? 0;
  }

  /** Prepares the decoded collection, after `end`, for another request, which is charged as if it had decoded the record itself. */
  reopen(): this {
    for (const tree of this.trees) tree.reopen();
    return this;
  }

  load(page: number): Node {
    const used = this.#used ?? this.#begin();
    const use = used.find(page);
    if (use !== undefined && use.node !== null) return use.node;
    const cached = this.#store.cached(this.id, page);
    const node = cached?.lend() ?? this.#read(page, this.#removed === undefined);
    // Only a damaged tree refers to a page that it has freed.
    if (use !== undefined) return (use.node = node);
    used.add(page, node);
    const { length: entries, ownBytes: bytes } = node;
    this.work.workingSet.loadedBytes += workingBytesOf(node);
    // A page that the request has dropped costs work again, but earns none.
    if (used.wasDropped(page)) this.work.charge(costOfPage(entries, bytes));
    else this.work.usePage({ isLeaf: node.isLeaf, entries, bytes, isCached: cached !== undefined });
    return node;
  }

  peek(page: number): Node {
    return (
      this.#used?.find(page)?.node ?? this.#store.cached(this.id, page)?.committed ?? this.#read(page, false)
    );
  }

  save(node: Node): boolean {
    const { workingSet } = this.work;
    const used = this.#used ?? this.#begin();
    let use = used.find(node.page);
    // A merge replaces the page's node, so `end` cannot undo the edits of the old one.
    if (use !== undefined && use.node !== node) use.node?.cached?.rollBack();
    if (use?.isChanged === true) {
      use.node = node;
      return false;
    }
    this.#hasChanged = this.#isSpillDue = true;
    if (node.page !== 0) workingSet.changedBytes += workingBytesOf(node);
    // A committed page must not be overwritten before the request commits, so it can only be spilled under a new number.
    if (workingSet.hasSpilled && node.page !== 0 && node.page <= this.#lastCommittedPage) {
      workingSet.relocated(node.ownBytes);
      this.free(node);
    }
    if (node.page === 0) use = used.find((node.page = ++this.#lastPage));
    use ??= used.add(node.page, node);
    use.node = node;
    return (use.isChanged = true);
  }

  free(node: Node): void {
    if (node.page === 0) return;
    // The node can live on, inline or under another number.
    node.cached?.restore();
    this.detach(node.page, 0);
    node.page = 0;
  }

  detach(page: number, height: number): void {
    const used = this.#used ?? this.#begin();
    if (height > 0) return void (this.#detached ??= []).push([page, height]);
    const use = used.find(page) ?? used.add(page, null);
    use.node?.cached?.rollBack();
    use.node = null;
    use.isChanged = this.#hasChanged = true;
  }

  shrink(): void {
    const { workingSet, settings } = this.work;
    workingSet.shrink(this.workingSetBytes);
    if (!workingSet.canSpill && workingSet.changedBytes > READ_ONLY_SHARE * settings.redisChangesBytesMax)
      throw new LimitExceeded('redisChangesBytesMax');
    this.work.holdPages();
  }

  dropUnchanged(): void {
    this.drops++;
    this.#used?.dropUnchanged();
  }

  spill(): void {
    if (!this.#isSpillDue) return;
    this.#isSpillDue = false;
    this.#hasSpilled = true;
    for (const use of this.#used?.all ?? []) {
      if (!use.isChanged || use.page <= this.#lastCommittedPage) continue;
      this.#store.spill((this.id ||= ++this.#store.lastId), use.page, use.node);
      if (use.node !== null) this.work.workingSet.spilled(use.node.ownBytes);
      use.isChanged = false;
    }
    this.dropUnchanged();
  }

  end(): void {
    if (this.#used === null) return;
    for (const { node } of this.#used.all) node?.cached?.release();
    if (this.#hasSpilled && this.id !== 0)
      for (let page = this.#lastCommittedPage + 1; page <= this.#lastPage; page++)
        this.#store.spill(this.id, page, null);
    for (const tree of this.trees) tree.close();
    this.#used = this.#detached = null;
    this.#hasChanged = this.#isSpillDue = this.#hasSpilled = false;
  }

  #begin(): UsedPages {
    this.work.workingSet.add(this);
    return (this.#used = new UsedPages());
  }

  #read(page: number, canCache: boolean): Node {
    const node = this.#store.read(this.id, page, canCache);
    if (node !== undefined) return node;
    if (this.#removed === undefined) throw new Malformed();
    return decodePage(this.#removed(pageKey(this.id, page)), page);
  }

  /** Returns the value for the record, in the memory of `Writer`. Takes an id if the collection needs its first page. */
  encode(): Uint8Array {
    for (const tree of this.trees) tree.placeRoot();
    if (this.id === 0 && this.#used?.all.some(({ node }) => node !== null) === true)
      this.id = ++this.#store.lastId;
    const writer = new Writer(this.#headerBytes);
    writer.number(this.#lastPage);
    writer.text(this.meta);
    for (let at = 0; at < this.#storedTrees; at++) this.trees[at]?.encode(writer);
    const value = writer.written();
    if (this.fieldTimes !== null) writeFieldTimes(value, COLLECTION.headerBytes, this.fieldTimes);
    writeUint53(value, COLLECTION.length, this.length);
    writeUint53(value, COLLECTION.bytes, Math.max(this.bytes, this.length));
    writeUint53(value, COLLECTION.id, this.id);
    return value;
  }

  /** Call this after `encode`, once the record is committed. */
  writePages(): void {
    if (this.#hasChanged && this.#lastCommittedPage > 0) this.#store.noteEdit(this.id);
    this.#lastCommittedPage = this.#lastPage;
    if (this.#used === null || !this.#hasChanged) return this.end();
    for (const { page, node, isChanged } of this.#used.all)
      if (isChanged && this.id !== 0) this.#store.write(this.id, page, node);
    if (this.#detached !== null)
      for (const [page, height] of this.#detached) this.#store.detach(this.id, page, height);
    this.end();
  }

  copy(): Collection {
    const copy = new Collection(this.type, this.#store, this.work);
    copy.meta = this.meta;
    copy.fieldTimes = this.fieldTimes;
    if (this.fieldTimes !== null) copy.expiryTrees();
    for (const [index, tree] of this.trees.slice(0, this.#storedTrees).entries())
      appendAll(copy.trees[index] as Tree, (add) => tree.scan(0, tree.count, false, add));
    return copy;
  }

  /** An empty list for the request's temporary data. */
  scratch(): Collection {
    return new Collection('list', this.#store, this.work);
  }
}

/** A function that passes each of its entries to `add`. */
export type Source<T> = (add: (key: string, value: T) => void) => void;

const APPENDED_AT_ONCE_BYTES = 64 * 1024;

/** Adds entries at the end of a tree. Appending keeps the order of the keys, and the splits derive correct bounds from them. */
export function appendAll(tree: Tree, source: Source<string>): void {
  let keys: string[] = [];
  let values: string[] = [];
  let bytes = 0;
  source((key, value) => {
    keys.push(key);
    values.push(value);
    bytes += key.length + value.length + ENTRY_OVERHEAD_BYTES;
    if (bytes < APPENDED_AT_ONCE_BYTES) return;
    tree.append(keys, values);
    [keys, values, bytes] = [[], [], 0];
  });
  tree.append(keys, values);
}
