/**
 * The stored pages of large collections. A page's key is the collection's id and the page number, so renaming a collection touches no
 * page. Its value is a CRC-32 and a node (`tree.ts`); the state hash covers the key and the checksum.
 *
 * When a record goes, for whatever reason and through whatever protocol, its id is discarded: the pages of a small collection are
 * removed at once, and those of a large one by later expire commands.
 */
import { crc32 } from 'node:zlib';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../base/errors.ts';
import type { RangeOptions, SavedState, StateKey, StateStorage } from '../../replication/store/store.ts';
import { parseSortableNumber, readUint32, sortableNumber, writeUint32 } from '../binary.ts';
import { namespaces, prefixRange } from '../namespaces.ts';
import { collectionId, contentBytes } from '../keys/records.ts';
import type { StateHash } from '../state-hash.ts';
import { Writer } from '../../api/redis/encoding.ts';
import { encodeNode, type Node } from './tree.ts';

const CRC_BYTES = 4;
/** Removing this much takes about as long as the write that caused it. */
const REMOVED_AT_ONCE_BYTES = 64 * 1024;
const REMOVED_PER_BATCH = { pages: 1_000, bytes: 4 * 1024 * 1024 } as const;

/** The bytes that the removal of a record reads, including the pages that are removed with it. */
export function removedBytes(record: Uint8Array): number {
  const pageBytes = collectionId(record) === 0 ? 0 : contentBytes(record);
  return record.length + (pageBytes > REMOVED_AT_ONCE_BYTES ? 0 : pageBytes);
}

export const pageKey = (id: number, page: number): StateKey =>
  namespaces.page + sortableNumber(id) + sortableNumber(page);

export const PAGE_KEY_BYTES = 17;

export const collectionOfPage = (key: StateKey): number => parseSortableNumber(key, 1);

export const pagesOf = (id: number): RangeOptions => ({ start: pageKey(id, 0), end: pageKey(id + 1, 0) });

export const isWholePage = (bytes: Uint8Array): boolean =>
  bytes.length > CRC_BYTES && crc32(bytes.subarray(CRC_BYTES)) === readUint32(bytes, 0);

function encodePage(node: Node): Uint8Array {
  const writer = new Writer(CRC_BYTES);
  encodeNode(writer, node);
  const bytes = writer.written();
  writeUint32(bytes, 0, crc32(bytes.subarray(CRC_BYTES)));
  return bytes;
}

/** Lists a discarded collection. Its value is the key of the first page that may remain. */
const discardedKey = (id: number): StateKey => namespaces.discarded + sortableNumber(id);

export class PageStore {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  /** The highest id that a collection has had. */
  lastId = 0;
  /** The number of discarded collections that still have pages. */
  discardedCount = 0;
  /** The committed nodes that `flush` has yet to store, by collection and page. Null removes the page. */
  readonly #unwritten = new Map<number, Map<number, Node | null>>();

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
  }

  /** Returns the encoded node, or undefined if the page does not exist. */
  read(id: number, page: number): Uint8Array | undefined {
    if (this.#unwritten.get(id)?.has(page) === true) this.#flush(id);
    return this.#storage.get(pageKey(id, page))?.subarray(CRC_BYTES);
  }

  /** Takes ownership of a node, or removes the page if `node` is null. Call `flush` before the batch ends. */
  write(id: number, page: number, node: Node | null): void {
    const pages = this.#unwritten.get(id);
    if (pages === undefined) this.#unwritten.set(id, new Map([[page, node]]));
    else pages.set(page, node);
  }

  /** Stores each page once, however often it was written. */
  flush(): void {
    for (const id of this.#unwritten.keys()) this.#flush(id);
  }

  #flush(id: number): void {
    for (const [page, node] of this.#unwritten.get(id) ?? [])
      this.replace(pageKey(id, page), node && encodePage(node));
    this.#unwritten.delete(id);
  }

  replace(key: StateKey, bytes: Uint8Array | null): void {
    const old = this.#storage.get(key, true);
    if (old !== undefined) this.#hash.removeEntry(key, old.subarray(0, CRC_BYTES));
    if (bytes !== null) {
      this.#hash.addEntry(key, bytes.subarray(0, CRC_BYTES));
      this.#storage.put(key, bytes);
    } else if (old !== undefined) this.#storage.delete(key);
  }

  /** `bytes` is the size of the collection's contents. */
  discard(id: number, bytes: number): void {
    // Only this collection: the others have been charged for one rewrite of their pages.
    this.#flush(id);
    const next =
      bytes > REMOVED_AT_ONCE_BYTES
        ? pageKey(id, 0)
        : this.#remove(id, pageKey(id, 0), { ...REMOVED_PER_BATCH });
    if (next !== null) this.#list(id, next);
  }

  /** Removes one batch of the pages of discarded collections. */
  removeDiscarded(): void {
    const budget = { ...REMOVED_PER_BATCH };
    const limit = Math.min(this.discardedCount, budget.pages);
    for (const [key, cursor] of [...this.#storage.range({ ...prefixRange(namespaces.discarded), limit })]) {
      const id = parseSortableNumber(key, 1);
      const next = this.#remove(id, textOf(cursor), budget);
      this.#list(id, next);
      if (next !== null) return;
    }
  }

  /** Removes pages from `start` on. Returns the key of the first page that the budget did not cover, or null. */
  #remove(id: number, start: StateKey, budget: { pages: number; bytes: number }): StateKey | null {
    const keys: StateKey[] = [];
    let next: StateKey | null = null;
    for (const [key, bytes] of this.#storage.range({ ...pagesOf(id), start })) {
      if (budget.pages-- <= 0 || budget.bytes <= 0) {
        next = key;
        break;
      }
      budget.bytes -= bytes.length;
      keys.push(key);
    }
    for (const key of keys) this.replace(key, null);
    return next;
  }

  #list(id: number, next: StateKey | null): void {
    const key = discardedKey(id);
    const bytes = next === null ? undefined : bytesOf(next);
    const existed = this.#hash.replaceEntry(this.#storage, key, bytes);
    this.discardedCount += Number(next !== null) - Number(existed);
  }
}

/** Adds all pages to a hash. Throws `STORE_DAMAGED` for a corrupt page, or one that neither a record (`owners`) nor the list of discarded collections accounts for. */
export function checkPages(state: SavedState, hash: StateHash, owners: ReadonlySet<number>): void {
  for (const [key, bytes] of state.range(prefixRange(namespaces.discarded))) hash.addEntry(key, bytes);
  for (const [key, bytes] of state.range(prefixRange(namespaces.page))) {
    const id = collectionOfPage(key);
    const isOwned = owners.has(id) || state.get(discardedKey(id)) !== undefined;
    if (!isOwned || !isWholePage(bytes)) {
      const fault = isOwned ? 'is damaged' : 'belongs to no key';
      const message = `a stored page of collection ${id} ${fault}: rebuild this server from the others`;
      throw new KvraftError('STORE_DAMAGED', message);
    }
    hash.addEntry(key, bytes.subarray(0, CRC_BYTES));
  }
}
