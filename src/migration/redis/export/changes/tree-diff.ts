/**
 * Compares two versions of a collection's tree without reading the subtrees that they share. A change rewrites every page on its path,
 * and page numbers are never reused, so nothing has changed below a page that was not written.
 */
import type { Child } from '../../../../state/pages/branch.ts';
import type { Collection } from '../../../../state/redis/collection.ts';

export type Entry = readonly [key: string, value: string];

/** Two versions of a collection. `before` is empty for a key that is written as a whole. */
export interface Versions {
  readonly before: Collection;
  readonly after: Collection;
  /** Whether a page of `after` has the same contents in `before`. */
  readonly isShared: (page: number) => boolean;
}

/** The entries between two shared subtrees. Many of them can be on both sides. */
export interface Hunk {
  /** The index of the first entry in the old tree. */
  readonly at: number;
  readonly before: readonly Entry[];
  readonly after: readonly Entry[];
}

/** Consecutive entries, and the shared subtree that follows them, if any. */
interface Run {
  readonly entries: Entry[];
  next?: Omit<Child, 'bytes'>;
}

function runsOf(collection: Collection, treeIndex: number, isShared: Versions['isShared']): Run[] {
  let run: Run = { entries: [] };
  const runs = [run];
  const visit = (subtree: Omit<Child, 'bytes'>): void => {
    if (isShared(subtree.page)) {
      run.next = subtree;
      runs.push((run = { entries: [] }));
      return;
    }
    const node = collection.peek(subtree.page);
    if (node.isLeaf) node.scan(0, node.length, false, (...entry) => run.entries.push(entry));
    else node.children.forEach(visit);
  };
  const tree = collection.trees[treeIndex] as Collection['trees'][0];
  if (tree.rootPage === 0) tree.scan(0, tree.count, false, (...entry) => run.entries.push(entry));
  else visit({ page: tree.rootPage, count: tree.count });
  return runs;
}

export function hunksOf({ before, after, isShared }: Versions, treeIndex = 0): Hunk[] {
  const newRuns = runsOf(after, treeIndex, isShared);
  // A trim cuts off subtrees without writing their pages.
  const kept = new Set(newRuns.map(({ next }) => next?.page));
  const hunks: Hunk[] = [];
  let at = 0;
  for (const [index, { entries, next }] of runsOf(before, treeIndex, (page) => kept.has(page)).entries()) {
    const newEntries = (newRuns[index] as Run).entries;
    if (entries.length + newEntries.length > 0) hunks.push({ at, before: entries, after: newEntries });
    at += entries.length + (next?.count ?? 0);
  }
  return hunks;
}

export interface MapDiff {
  /** The new and the changed entries, in the order of the tree. */
  readonly written: readonly Entry[];
  readonly removed: readonly string[];
}

/** Compares a tree whose keys are unique. `nameOf` converts a stored key to one that means the same in both versions. */
export function mapDiff(
  versions: Versions,
  treeIndex: number,
  nameOf = (key: string, _side: 'before' | 'after'): string => key,
): MapDiff {
  const hunks = hunksOf(versions, treeIndex);
  const old = new Map<string, string>();
  for (const { before } of hunks) for (const [key, value] of before) old.set(nameOf(key, 'before'), value);
  const written: Entry[] = [];
  for (const { after } of hunks) {
    for (const [key, value] of after) {
      const name = nameOf(key, 'after');
      if (old.get(name) !== value) written.push([name, value]);
      old.delete(name);
    }
  }
  return { written, removed: [...old.keys()] };
}
