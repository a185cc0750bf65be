/** Verifies all pages and entries of LMDB's data file, in steps. */
import { damageOfRead } from '../../common/damage.ts';
import { LmdbDirectory } from './lmdb-directory.ts';
import { DATA_FILE } from './lmdb-file.ts';
import { withPageFile } from './lmdb-page-file.ts';
import { EntryTree } from './lmdb-tree.ts';
import type { StateKey } from './store.ts';

export interface VerifiedPages {
  readonly bytes: number;
  /** The key at which to continue, or null after the last one. */
  readonly next: StateKey | null;
}

/** Verifies about `bytesMax` of a tree, starting at a key. Throws `STORE_DAMAGED`. */
export function verifyPages(tree: EntryTree, from: StateKey, bytesMax: number): VerifiedPages {
  const sorted = new Set<number>();
  let valueBytes = 0;
  const bytes = (): number => valueBytes + sorted.size * tree.meta.pageSize;
  for (let leaf = tree.leafOf(from); leaf !== null; leaf = tree.sibling(leaf, 1)) {
    const { page } = leaf;
    tree.verifyOrder(leaf, sorted);
    for (let index = Math.max(0, page.search(from)); index < page.count; index++) {
      const key = page.key(index);
      if (key > from && bytes() >= bytesMax) return { bytes: bytes(), next: key };
      tree.value(leaf, index, key);
      valueBytes += page.overflow(index)?.bytes ?? 0;
    }
  }
  return { bytes: bytes(), next: null };
}

/**
 * Like `verifyPages`, for a store that is not open. Returns the key at which to continue, or null after the last entry. A
 * store that does not exist yet passes.
 */
export function verifyClosedStore(directory: string, from: StateKey, bytesMax: number): StateKey | null {
  const states = new LmdbDirectory(directory);
  try {
    const name = states.current();
    if (name === null) return null;
    const path = `${states.path(name)}/${DATA_FILE}`;
    return withPageFile(path, (file) => verifyPages(new EntryTree(file), from, bytesMax).next);
  } catch (error) {
    throw damageOfRead(error) ?? error;
  }
}
