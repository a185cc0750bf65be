/** The layout of LMDB's data file, for code that reads it without LMDB. All numbers are little-endian. */

/**
 * The layout of a page (`MDB_page`). The header is followed by the offsets of the nodes (u16), and the nodes fill the
 * page from `nodesFrom` on. All offsets count from the end of the header.
 */
export const PAGE = {
  number: 0,
  transaction: 8,
  flags: 18,
  offsetBytes: 20,
  overflowPages: 20,
  nodesFrom: 22,
  headerBytes: 24,
} as const;
export const BRANCH_PAGE = 1;
export const LEAF_PAGE = 2;
export const OVERFLOW_PAGE = 4;
/** `P_DIRTY_OVF`, the only flag that a stored page can have besides its type. */
export const BOOKKEEPING_FLAG = 0x2000;

/** The layout of a node (`MDB_node`). In a branch page, its first six bytes are the number of a child page. */
export const NODE = { valueBytes: 0, flags: 4, keyBytes: 6, key: 8 } as const;
/** The node holds only the location of its value. */
export const OVERFLOW_NODE = 1;
/** The layout of that location (`MDB_ovpage`). */
export const OVERFLOW = { firstPage: 0, transaction: 8, pages: 16, bytes: 24 } as const;

/** The layout of the first two pages (a page header and `MDB_meta`). */
export const META = {
  magic: 24,
  version: 28,
  pageSize: 48,
  freeFlags: 52,
  /** The counts of pages and entries follow, up to the root. */
  freeDepth: 54,
  freeRoot: 88,
  flags: 100,
  depth: 102,
  branchPages: 104,
  leafPages: 112,
  entries: 128,
  root: 136,
  lastPage: 144,
  transaction: 152,
  bytes: 168,
} as const;
export const META_MAGIC = 0xbeefc0de;
/** The flags that give the format of a tree, and those of them that the list of free pages has. */
export const TREE_FLAGS = 0x7e;
export const INTEGER_KEYS = 8;

/** A B+ tree in the file. An empty one has the root -1 and the depth 0. */
export interface Tree {
  readonly root: number;
  readonly depth: number;
}

/** The state of the file after a transaction. */
export interface Meta {
  readonly pageSize: number;
  readonly transaction: number;
  readonly lastPage: number;
  readonly entries: Tree;
  /** The list of free pages. */
  readonly free: Tree;
}
