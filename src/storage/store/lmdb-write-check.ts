import type { StoredRecord } from './batch-format.ts';
import { endOf, type Direction, type EntryTree, type TreePage } from './lmdb-tree.ts';

/** LMDB refills a leaf from its siblings when a deletion leaves it less than a quarter full. This adds a margin. */
const FILL_MIN = 1 / 3;

/**
 * Verifies what LMDB relies on when it writes these records in one transaction. Otherwise a write could erase the
 * evidence of damage: it could overwrite a damaged key, separate it from where it belongs, or rebuild a page without the
 * entries that damage hides. Throws `STORE_DAMAGED`.
 */
export function verifyBeforeWrite(tree: EntryTree, records: readonly StoredRecord[]): void {
  tree.verifyLength();
  const sorted = new Set<number>();
  const changes = new Map<number, LeafChange>();
  let leaf: TreePage | null = null;
  // The keys from `start` to `end` belong to the leaf, and those up to `absentUntil` are known to be absent.
  let [start, absentUntil, end] = ['', '', ''];
  for (const { key, value } of records) {
    if (leaf === null || key < start || key >= end) {
      leaf = tree.leafOf(key);
      if (leaf === null) return;
      absentUntil = key;
      end = endOf(leaf);
    }
    const { page } = leaf;
    let change = changes.get(page.number);
    if (change === undefined) {
      tree.verifyOrder(leaf, sorted);
      change = { keptBytes: page.usedBytes, areSiblingsVerified: false };
      changes.set(page.number, change);
    }
    let index = -1;
    if (key >= absentUntil) {
      const found = tree.find(leaf, key);
      if (typeof found === 'number') {
        index = found;
        tree.verifyKey(leaf, index, key);
      } else absentUntil = found.high;
    }
    start = key;
    // A put can split the leaf into parts of any size.
    if (value !== null) change.keptBytes = 0;
    else if (index >= 0) {
      change.keptBytes -= page.nodeBytes(index);
      if (change.areSiblingsVerified || change.keptBytes >= FILL_MIN * tree.meta.pageSize) continue;
      change.areSiblingsVerified = true;
      verifySiblings(tree, leaf, -1, sorted);
      verifySiblings(tree, leaf, 1, sorted);
    }
  }
}

interface LeafChange {
  /** A lower bound on the size of the leaf's nodes after the records so far. */
  keptBytes: number;
  areSiblingsVerified: boolean;
}

/** Verifies the pages on one side from which LMDB can refill a leaf, and then its ancestors. */
function verifySiblings(tree: EntryTree, leaf: TreePage, direction: Direction, sorted: Set<number>): void {
  for (let level: TreePage | null = leaf; level !== null; level = level.parent) {
    let at: TreePage | null = level;
    for (let bytes = 0; bytes < FILL_MIN * tree.meta.pageSize; bytes += at.page.usedBytes) {
      at = tree.sibling(at, direction);
      if (at === null) break;
      tree.verifyOrder(at, sorted);
    }
  }
}
