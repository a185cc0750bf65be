import type { StoredRecord } from './batch-format.ts';
import type { EntryTree, TreePage } from './lmdb-tree.ts';

/** A transaction also rewrites the list of free pages, and can split or merge a page on each level of the tree. */
const EXTRA_PAGES = 4;

/** Estimates by how many bytes one transaction with these records extends LMDB's file. Throws `STORE_DAMAGED`. */
export function growthOf(tree: EntryTree, records: readonly StoredRecord[]): number {
  const copied = new Set<number>();
  let addedBytes = 0;
  for (const { key, value } of records) {
    if (value !== null) addedBytes += key.length + value.length;
    for (let at: TreePage | null = tree.leafOf(key); at !== null; at = at.parent) copied.add(at.page.number);
  }
  const { pageSize } = tree.meta;
  // A split leaves two pages half full.
  const pages = copied.size + Math.floor((2 * addedBytes) / pageSize) + EXTRA_PAGES;
  return pageSize * Math.max(0, pages - tree.reusablePages);
}
