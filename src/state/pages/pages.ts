/**
 * The stored pages of large collections. A page's key is the collection's id and the page number, so renaming a collection touches no
 * page. Its value is a CRC-32 and a node (`node.ts`); the state hash covers the key and the checksum.
 *
 * A committed page stays in a cache (`page-cache.ts`), and reaches the storage when the cache is full, before a checkpoint, or before
 * its collection's pages are removed. The state hash includes it after `updateHash`.
 *
 * When a record goes, for whatever reason and through whatever protocol, its id is discarded: the pages of a small collection
 * move to the history at once, and those of a large one in later expire commands. These also remove the subtrees that a trim has detached.
 *
 *     discarded collection     id          → the key of the first page that may remain
 *     detached subtree         id, page    → the height of that branch, in one byte
 */
import { crc32 } from 'node:zlib';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import type { RangeOptions, StateKey, StateStorage } from '../../storage/store/store.ts';
import { parseSortableNumber, readUint32, sortableNumber, writeUint32 } from '../format/binary.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { collectionId, contentBytes } from '../format/records.ts';
import { defaultKvOptions } from '../options.ts';
import type { StateHash } from '../format/state-hash.ts';
import type { ValueStorage } from '../values/value-storage.ts';
import { Malformed, Writer } from '../../api/redis/encoding.ts';
import { ByteReader } from './byte-reader.ts';
import type { CachedPage } from './cached-page.ts';
import { REUSED_BYTES_MAX } from './leaf-memory.ts';
import { decodeNode, encodeNode, KIND, type Node } from './node.ts';
import { PageCache } from './page-cache.ts';

export const CRC_BYTES = 4;
/** Removing this much takes about as long as the write that caused it. */
const REMOVED_AT_ONCE_BYTES = 64 * 1024;
const REMOVED_PER_BATCH = { pages: 1_000, bytes: 4 * 1024 * 1024 } as const;
/** Of this many leaves that are read, one is cached. A hot leaf is soon among them, and a scan copies few. */
const READS_PER_CACHED_LEAF = 8;

/** The bytes that the removal of a record reads, including the pages that are removed with it. */
export function removedBytes(record: Uint8Array): number {
  const pageBytes = collectionId(record) === 0 ? 0 : contentBytes(record);
  return record.length + (pageBytes > REMOVED_AT_ONCE_BYTES ? 0 : pageBytes);
}

export const pageKey = (id: number, page: number): StateKey =>
  namespaces.page + sortableNumber(id) + sortableNumber(page);

export const PAGE_KEY_BYTES = 17;

/** The pages of strings (`string-pages.ts`) have numbers that no tree reaches, so a key alone distinguishes them. */
export const FIRST_STRING_PAGE = 2 ** 48;

/** Only a damaged tree refers to other pages. */
const isTreePage = (page: number): boolean => page > 0 && page < FIRST_STRING_PAGE;

export const collectionOfPage = (key: StateKey): number => parseSortableNumber(key, 1);

export const pagesOf = (id: number): RangeOptions => ({ start: pageKey(id, 0), end: pageKey(id + 1, 0) });

export const numberOfPage = (key: StateKey): number => parseSortableNumber(key, 9);

/** The checksum of a branch with sizes starts from 1, and that of any other page from 0. */
const checksumOf = (page: Uint8Array): number =>
  crc32(page.subarray(CRC_BYTES), page[CRC_BYTES] === KIND.branch ? 1 : 0);

export const isWholePage = (bytes: Uint8Array): boolean =>
  bytes.length > CRC_BYTES && checksumOf(bytes) === readUint32(bytes, 0);

function encodePage(node: Node): Uint8Array {
  const writer = new Writer(CRC_BYTES);
  encodeNode(writer, node);
  const bytes = writer.written();
  writeUint32(bytes, 0, checksumOf(bytes));
  return bytes;
}

export const decodePage = (bytes: Uint8Array, page: number): Node =>
  decodeNode(new ByteReader(bytes, CRC_BYTES), page);

/** The pages that a stored page refers to: none for a leaf, or for a page that is missing or malformed. */
export function childrenOfPage(bytes: Uint8Array | undefined): number[] {
  if (bytes === undefined || bytes[CRC_BYTES] === KIND.leaf) return [];
  try {
    const node = decodePage(bytes, 0);
    return node.isLeaf ? [] : node.children.map(({ page }) => page);
  } catch (error) {
    if (error instanceof Malformed) return [];
    throw error;
  }
}

export const discardedKey = (id: number): StateKey => namespaces.discarded + sortableNumber(id);

const detachedKey = (id: number, page: number): StateKey => discardedKey(id) + sortableNumber(page);

/** The range of the keys that list the detached subtrees of a collection. */
export const detachedOf = (id: number): RangeOptions => ({
  start: detachedKey(id, 0),
  end: discardedKey(id + 1),
});

/** A storage without value files lacks the additional methods. */
export type PageStorage = StateStorage & Partial<Pick<ValueStorage, 'lazyGet' | 'putCold'>>;

export interface PageOptions {
  readonly workingSetBytes: () => number;
  readonly pageCacheBytesMax: number;
}

/** What the history needs to know about pages. */
export interface PageHistory {
  /** Called before a page is replaced or removed. */
  keep(key: StateKey): void;
  /** Called after a transaction has changed pages of a collection that are not kept. */
  noteEdit(id: number): void;
}

/** For a saved state, which is only read. */
const DEFAULT_OPTIONS: PageOptions = {
  workingSetBytes: () => defaultKvOptions.workingSetBytes,
  pageCacheBytesMax: 0,
};

const checksumBytes = /* @__PURE__ */ new Uint8Array(CRC_BYTES);

/** What is left of one batch of removals. */
interface Budget {
  pages: number;
  bytes: number;
}

export class PageStore {
  readonly #storage: PageStorage;
  readonly #hash: StateHash;
  readonly #workingSetBytes: () => number;
  /** The highest id that a collection has had. */
  lastId = 0;
  /** The number of discarded collections and detached subtrees that still have pages. */
  discardedCount = 0;
  history: PageHistory | null = null;
  /** The memory that unwritten pages and written leaves can take between batches. With 0, the storage has all pages after each batch. */
  #cacheBytesMax: number;
  /** A lower limit while a checkpoint is being prepared, so that new writes cannot keep `save` from finishing. */
  #savingBytesMax = Infinity;
  #cache = new PageCache();
  #leafReads = 0;
  /** The pages of this batch whose memory the cache cannot count. */
  readonly #due: (readonly [id: number, page: number])[] = [];

  constructor(
    storage: PageStorage,
    hash: StateHash,
    { workingSetBytes, pageCacheBytesMax } = DEFAULT_OPTIONS,
  ) {
    this.#cacheBytesMax = pageCacheBytesMax;
    this.#storage = storage;
    this.#hash = hash;
    this.#workingSetBytes = workingSetBytes;
  }

  get workingSetBytes(): number {
    return this.#workingSetBytes();
  }

  cached(id: number, page: number): CachedPage | undefined {
    return this.#cache.get(id, page);
  }

  /** Decodes a page that is not `cached`, or returns undefined if it does not exist. If `canCache`, the result can be a borrowed node. */
  read(id: number, page: number, canCache: boolean): Node | undefined {
    const bytes = this.#storage.get(pageKey(id, page));
    if (bytes === undefined) return undefined;
    const node = decodePage(bytes, page);
    if (!canCache || !isTreePage(page)) return node;
    if (node.isLeaf) {
      const fits = bytes.length <= REUSED_BYTES_MAX && this.#cache.unwrittenBytes < this.#cacheBytesMax;
      if (!fits || node.holdsStrings || ++this.#leafReads % READS_PER_CACHED_LEAF !== 0) return node;
      node.makeLasting();
    }
    this.#cache.add(id, node, readUint32(bytes, 0)).lend();
    this.#cache.evict(this.#cacheBytesMax);
    return node;
  }

  /** Returns a page that only `replace` writes, with its checksum. */
  stored(key: StateKey): Uint8Array | undefined {
    return this.#storage.get(key);
  }

  /** Commits a node, which the caller must not use afterwards, or removes the page if `node` is null. */
  write(id: number, page: number, node: Node | null): void {
    // The history keeps the pages of strings, so they must be stored at a fixed time.
    if (node === null || !isTreePage(page)) return this.replace(pageKey(id, page), node && encodePage(node));
    if (node.isLeaf) {
      node.makeLasting();
      if (node.holdsStrings) this.#due.push([id, page]);
    }
    const cache = this.#cache;
    const cached = (node.cached as CachedPage | null) ?? cache.get(id, page);
    cache.change(cached ?? cache.add(id, node, this.#storedChecksum(pageKey(id, page))), node);
  }

  /** Call this once for each transaction that changes pages of an existing collection, after it has committed. */
  noteEdit(id: number): void {
    this.history?.noteEdit(id);
  }

  /** Stores or removes a page of an uncommitted request at once, and keeps it out of memory if possible. */
  spill(id: number, page: number, node: Node | null): void {
    this.replace(pageKey(id, page), node && encodePage(node), true);
  }

  /** Lists a branch that nothing refers to any more, so that expire commands remove it with everything below it. */
  detach(id: number, page: number, height: number): void {
    this.#list(detachedKey(id, page), Uint8Array.of(height));
  }

  /** Stores the pages that exceed the cache. This invalidates all loaded nodes, so call it only between requests. */
  endBatch(): void {
    if (this.#due.length > 0) for (const [id, page] of this.#due.splice(0)) this.#flushPage(id, page);
    this.#writeDownTo(Math.min(this.#cacheBytesMax, this.#savingBytesMax));
    this.#cache.evict(this.#cacheBytesMax);
    this.#cache.recycle();
  }

  /** Stores all committed pages. */
  flush(): void {
    this.#writeDownTo(0);
  }

  /** The memory of the committed pages that the storage does not have yet. */
  get unwrittenBytes(): number {
    return this.#cache.unwrittenBytes;
  }

  /** Stores all committed pages, now and at the end of every later batch. */
  writeThrough(): void {
    this.#cacheBytesMax = 0;
    this.flush();
  }

  /** Stores about `bytesMax` of the committed pages, and returns true if none remain. Call `endSave` once the whole state is saved. */
  save(bytesMax: number): boolean {
    this.#savingBytesMax = Math.max(0, this.#cache.unwrittenBytes - bytesMax);
    this.#writeDownTo(this.#savingBytesMax);
    return this.#cache.unwrittenBytes === 0;
  }

  endSave(): void {
    this.#savingBytesMax = Infinity;
  }

  /** Call this when the storage has been replaced. */
  dropCache(): void {
    this.#cache = new PageCache();
    this.endSave();
  }

  /** Makes the state hash cover the unwritten pages. It does not use the storage. */
  updateHash(): void {
    for (let cached = this.#cache.oldestUnwritten; cached !== null; cached = cached.newer)
      if (!cached.isHashed) this.#encodeAndHash(pageKey(cached.id, cached.page), cached);
  }

  replace(key: StateKey, bytes: Uint8Array | null, isCold = false): void {
    const page = numberOfPage(key);
    if (page >= FIRST_STRING_PAGE) this.history?.keep(key);
    const storage = this.#storage;
    const stored = this.#storedChecksum(key);
    const cached = this.#cache.get(collectionOfPage(key), page);
    this.#rehash(key, cached?.isWritten === false ? cached.checksum : stored, bytes && readUint32(bytes, 0));
    if (cached !== undefined) this.#cache.remove(cached);
    if (bytes === null) {
      if (stored !== null) storage.delete(key);
    } else if (isCold && storage.putCold) storage.putCold(key, bytes);
    else storage.put(key, bytes);
  }

  /** `bytes` is the size of the collection's contents. */
  discard(id: number, bytes: number): void {
    this.#flush(id);
    if (bytes > REMOVED_AT_ONCE_BYTES || this.#hasDetached(id))
      this.#list(discardedKey(id), bytesOf(pageKey(id, 0)));
    else this.#removeCollection(id, pageKey(id, 0), { ...REMOVED_PER_BATCH });
  }

  /** Removes one batch of the pages of discarded collections and detached subtrees. */
  removeDiscarded(): void {
    const budget = { ...REMOVED_PER_BATCH };
    const limit = Math.min(this.discardedCount, budget.pages);
    for (const [key, value] of [...this.#storage.range({ ...prefixRange(namespaces.discarded), limit })]) {
      const id = collectionOfPage(key);
      this.#flush(id);
      if (key.length === PAGE_KEY_BYTES) {
        this.#removeSubtree(id, numberOfPage(key), value[0] ?? 0, budget);
        this.#list(key, undefined);
        if (budget.pages <= 0) return;
      } else if (!this.#removeCollection(id, textOf(value), budget)) return;
    }
  }

  #flushPage(id: number, page: number): void {
    const cached = this.#cache.get(id, page);
    if (cached?.isWritten === false) this.#store(cached);
  }

  #flush(id: number): void {
    for (const cached of this.#cache.pagesOf(id)) if (!cached.isWritten) this.#store(cached);
  }

  /** Stores the pages that have been unwritten for longest, until the rest take at most this much memory. */
  #writeDownTo(bytesMax: number): void {
    const cache = this.#cache;
    while (cache.unwrittenBytes > bytesMax) this.#store(cache.oldestUnwritten as CachedPage);
  }

  #store(cached: CachedPage): void {
    const key = pageKey(cached.id, cached.page);
    this.#storage.put(key, this.#encodeAndHash(key, cached));
    this.#cache.written(cached);
    this.#cache.evict(this.#cacheBytesMax);
  }

  #encodeAndHash(key: StateKey, cached: CachedPage): Uint8Array {
    const bytes = encodePage(cached.committed);
    const checksum = readUint32(bytes, 0);
    this.#rehash(key, cached.checksum, checksum);
    cached.checksum = checksum;
    cached.isHashed = true;
    return bytes;
  }

  /** Null if the page does not exist. It spares reading a value file. */
  #storedChecksum(key: StateKey): number | null {
    const storage = this.#storage;
    const stored = storage.lazyGet ? storage.lazyGet(key, true) : storage.get(key, true);
    return stored === undefined ? null : readUint32(stored, 0);
  }

  /** Replaces the checksum of a page in the state hash, where null stands for no page. */
  #rehash(key: StateKey, old: number | null, next: number | null): void {
    if (old !== null) {
      writeUint32(checksumBytes, 0, old);
      this.#hash.removeEntry(key, checksumBytes);
    }
    if (next !== null) {
      writeUint32(checksumBytes, 0, next);
      this.#hash.addEntry(key, checksumBytes);
    }
  }

  #hasDetached(id: number): boolean {
    return this.discardedCount > 0 && [...this.#storage.range({ ...detachedOf(id), limit: 1 })].length > 0;
  }

  /** Removes pages from `start` on. If the budget does not cover them all, it lists the rest and returns false. */
  #removeCollection(id: number, start: StateKey, budget: Budget): boolean {
    const keys: StateKey[] = [];
    let next: Uint8Array | undefined;
    for (const [key, bytes] of this.#storage.range({ ...pagesOf(id), start })) {
      if (budget.pages-- <= 0 || budget.bytes <= 0) {
        next = bytesOf(key);
        break;
      }
      budget.bytes -= bytes.length;
      keys.push(key);
    }
    for (const key of keys) {
      if (numberOfPage(key) < FIRST_STRING_PAGE) this.history?.keep(key);
      this.replace(key, null);
    }
    if (next !== undefined || this.discardedCount > 0) this.#list(discardedKey(id), next);
    return next === undefined;
  }

  /** Reads only branches, and lists those that the budget does not cover. The pages are gone if their collection was discarded. */
  #removeSubtree(id: number, page: number, height: number, budget: Budget): void {
    const key = pageKey(id, page);
    const children = height === 0 ? [] : childrenOfPage(this.#storage.get(key, true));
    this.replace(key, null);
    budget.pages--;
    for (const child of children) {
      if (height > 1 && budget.pages <= 0) this.detach(id, child, height - 1);
      else this.#removeSubtree(id, child, height - 1, budget);
    }
  }

  /** Writes an entry of the list of what remains to be removed, or deletes it if `value` is undefined. */
  #list(key: StateKey, value: Uint8Array | undefined): void {
    const existed = this.#hash.replaceEntry(this.#storage, key, value);
    this.discardedCount += Number(value !== undefined) - Number(existed);
  }
}
