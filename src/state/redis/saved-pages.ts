/** Reads the pages of a saved state, for backups, dumps and `kvraft check-store`. */
import { Malformed } from '../../api/redis/encoding.ts';
import { DEFAULT_SETTINGS } from '../../api/settings.ts';
import { KvraftError } from '../../common/errors.ts';
import type { SavedState, StateKey } from '../../storage/store/store.ts';
import { collectionId, collectionType, type CollectionType } from '../format/records.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { StateHash } from '../format/state-hash.ts';
import { Collection } from './collection.ts';
import { childrenOfPage, collectionOfPage, CRC_BYTES, detachedOf, discardedKey } from '../pages/pages.ts';
import { isWholePage, numberOfPage, pageKey, pagesOf, PageStore } from '../pages/pages.ts';
import { Work } from './work.ts';

/** Decoding a record reads no page. */
const NO_PAGES = /* @__PURE__ */ new PageStore(new MemoryStorage(), new StateHash());

export const UNLIMITED = {
  ...DEFAULT_SETTINGS,
  redisWorkMsBase: Infinity,
  redisWorkMsMax: Infinity,
  redisReplyBytesMax: Infinity,
  redisChangesBytesMax: Infinity,
  redisRequestMemoryBytesMax: Infinity,
};

/** Decodes a record without the limits of a request. */
export function openCollection(type: CollectionType, pages: PageStore, record: Uint8Array): Collection {
  const work = new Work(() => undefined);
  work.begin(UNLIMITED, []);
  return new Collection(type, pages, work, record);
}

/** The pages that the record of a collection refers to, or null if it is malformed. */
export function rootPagesOf(record: Uint8Array): number[] | null {
  try {
    const type = collectionType(record) as CollectionType;
    const { trees } = new Collection(type, NO_PAGES, new Work(() => undefined), record);
    return trees.map(({ rootPage }) => rootPage).filter((page) => page !== 0);
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

const detachedPagesOf = (state: SavedState, id: number): number[] =>
  Array.from(state.range(detachedOf(id)), ([key]) => numberOfPage(key));

/** Yields the pages of a record, without those of its detached subtrees. */
export function* livePages(
  state: SavedState,
  record: Uint8Array,
): Generator<[StateKey, Uint8Array], undefined> {
  const id = collectionId(record);
  if (id === 0) return undefined;
  const roots = detachedPagesOf(state, id).length === 0 ? null : rootPagesOf(record);
  if (roots === null) return yield* state.range(pagesOf(id));
  // A set also visits the pages that are added meanwhile, and visits each once even if a damaged tree has a cycle.
  const pages = new Set(roots);
  for (const page of pages) {
    const key = pageKey(id, page);
    const bytes = state.get(key);
    for (const child of childrenOfPage(bytes)) pages.add(child);
    if (bytes !== undefined) yield [key, bytes];
  }
  return undefined;
}

/**
 * Adds all pages to a hash. `owners` has the `rootPagesOf` each record by its id. Throws `STORE_DAMAGED` for a corrupt page, a missing
 * one, or one that neither a record nor the list of discarded collections and detached subtrees accounts for.
 */
export function checkPages(
  state: SavedState,
  hash: StateHash,
  owners: ReadonlyMap<number, readonly number[] | null>,
): void {
  const ids = new Set(owners.keys());
  for (const [key, bytes] of state.range(prefixRange(namespaces.discarded))) hash.addEntry(key, bytes);
  for (const [key, bytes] of state.range(prefixRange(namespaces.page))) {
    const id = collectionOfPage(key);
    if (!ids.has(id) && state.get(discardedKey(id)) === undefined) throw damaged(id, 'belongs to no key');
    ids.add(id);
    if (!isWholePage(bytes)) throw damaged(id, 'is damaged');
    hash.addEntry(key, bytes.subarray(0, CRC_BYTES));
  }
  for (const [id, roots] of owners) if (roots !== null) checkReferences(state, id, roots);
}

/** Checks that each page of a collection is referred to exactly once. */
function checkReferences(state: SavedState, id: number, roots: readonly number[]): void {
  /** The references to a page, minus 1 once it has been found. Pages for which that is 0 are left out. */
  const balances = new Map<number, number>();
  const add = (page: number, amount: number): void => {
    const balance = (balances.get(page) ?? 0) + amount;
    if (balance === 0) balances.delete(page);
    else balances.set(page, balance);
  };
  for (const page of [...roots, ...detachedPagesOf(state, id)]) add(page, 1);
  for (const [key, bytes] of state.range(pagesOf(id))) {
    add(numberOfPage(key), -1);
    for (const child of childrenOfPage(bytes)) add(child, 1);
  }
  for (const balance of balances.values())
    throw damaged(id, balance > 0 ? 'is missing' : 'belongs to no tree');
}

const damaged = (id: number, fault: string): KvraftError =>
  new KvraftError(
    'STORE_DAMAGED',
    `a stored page of collection ${id} ${fault}: rebuild this server from the others`,
  );
