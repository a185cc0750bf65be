/** The layout of LMDB's data file, for code that reads it without mapping it. All numbers are little-endian. */

/**
 * The layout of a page (`MDB_page`). The header is followed by the offsets of the nodes (u16), and the nodes fill the
 * page from `nodesFrom` on. All offsets count from the end of the header.
 */
export const PAGE = { number: 0, flags: 18, offsetBytes: 20, nodesFrom: 22, headerBytes: 24 } as const;
export const BRANCH_PAGE = 1;
export const LEAF_PAGE = 2;
export const OVERFLOW_PAGE = 4;
/** The flags that give the type of a page. The others are bookkeeping of the transaction that wrote it. */
export const PAGE_TYPES = 0x6f;

/** The layout of a node (`MDB_node`). In a branch page, its first six bytes are the number of a child page. */
export const NODE = { valueBytes: 0, flags: 4, keyBytes: 6, key: 8 } as const;
/** The node holds only the location of its value. */
export const OVERFLOW_NODE = 1;
/** The layout of that location (`MDB_ovpage`). */
export const OVERFLOW = { firstPage: 0, bytes: 24 } as const;

/** A B+ tree in the file. */
export interface Tree {
  readonly pageSize: number;
  readonly root: number;
  /** 0 if the tree is empty. */
  readonly depth: number;
}
