/**
 * Finds sparse pages. LMDB merges a leaf only when it is less than a quarter full, so deleting every other key frees no
 * page. Removing the entries of adjacent leaves and inserting them again in order does, and needs almost no disk space.
 */
import type { StoredRecord } from './batch-format.ts';
import { POSITION_KEY } from './keys.ts';
import { PAGE } from './lmdb-layout.ts';
import type { EntryTree, TreePage } from './lmdb-tree.ts';
import type { StateKey } from './store.ts';

/** The leaves that one step reads at least, and rewrites in one transaction. */
const RUN_LEAVES = 128;
/** A run is rewritten if its entries fit in this share of its leaves. Random insertions leave pages somewhat fuller. */
const PACKED_SHARE_MAX = 2 / 3;
/**
 * When an insertion at its end splits a leaf, LMDB moves the previous entry to the new leaf too. With up to this many entries per
 * leaf, that wastes more than the usual split near the middle, which an entry that is already at the end brings about.
 */
const FEW_ENTRIES_MAX = 4.5;
/** Each node also has an offset in its page. */
const OFFSET_BYTES = 2;

export interface SparseRun {
  /** The writes that pack the run, in order and with the keys that LMDB uses. Empty if the run is dense. */
  readonly writes: readonly StoredRecord[];
  /** The key at which the next run starts, or null after the last one. */
  readonly next: StateKey | null;
}

/** Examines the leaves from the one that holds a key. Throws `STORE_DAMAGED`. */
export function sparseRun(tree: EntryTree, from: StateKey): SparseRun {
  const run: TreePage[] = [];
  let leaf = tree.leafOf(from);
  for (let count = 0; leaf !== null; count++, leaf = tree.sibling(leaf, 1)) {
    // Only insertions at the end of a leaf fill it. In the middle of a branch, LMDB would merge the run with the next leaf.
    if (count >= RUN_LEAVES && leaf.indexInParent === 0) break;
    if (isMovable(leaf)) run.push(leaf);
    else if (run.length > 0) break;
  }
  const next = leaf?.page.key(0) ?? null;
  const pages = packedPages(run, tree.meta.pageSize);
  // One more page allows for the leaf before the run, with which the first entries are merged.
  if (pages + 1 > PACKED_SHARE_MAX * run.length) return { writes: [], next };
  const entries = run.flatMap((each) => entriesOf(tree, each));
  const removals = entries.map(({ key }) => ({ key, value: null }));
  const last = entries.length <= FEW_ENTRIES_MAX * pages ? entries.slice(-1) : [];
  return {
    writes: [...removals, ...last.map(({ key }) => ({ key, value: new Uint8Array(0) })), ...entries],
    next,
  };
}

/** A value with pages of its own is costly to rewrite, and the position has no seal. */
function isMovable({ page }: TreePage): boolean {
  for (let index = 0; index < page.count; index++)
    if (page.overflow(index) !== null || page.compare(index, POSITION_KEY) === 0) return false;
  return true;
}

function packedPages(run: readonly TreePage[], pageSize: number): number {
  let [pages, freeBytes] = [0, 0];
  for (const { page } of run) {
    for (let index = 0; index < page.count; index++) {
      const bytes = page.nodeBytes(index) + OFFSET_BYTES;
      if (bytes > freeBytes) [pages, freeBytes] = [pages + 1, pageSize - PAGE.headerBytes];
      freeBytes -= bytes;
    }
  }
  return pages;
}

const entriesOf = (tree: EntryTree, leaf: TreePage): StoredRecord[] =>
  Array.from({ length: leaf.page.count }, (_, index) => {
    const key = leaf.page.key(index);
    return { key, value: tree.value(leaf, index, key) };
  });
