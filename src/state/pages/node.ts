/**
 * The nodes of a tree (`redis/tree.ts`), and their encoding:
 *
 *     node     kind, number of entries, and for each entry its key and then
 *              in a leaf (kind 0): the value
 *              in a branch (kind 2): the child's page number, its entry count, and its size in bytes plus 1, or 0 if that is unknown
 *              in a branch of release 3 (kind 1): the child's page number and entry count
 *
 * Numbers and text are as in `api/redis/encoding.ts`. A branch's key is a lower bound of its child's keys, and the first is not used.
 *
 * No entry depends on another or on its own offset. An encoded node can therefore be searched by skipping from length to length, and
 * edited by replacing the bytes of one entry and the number of entries.
 */
import type { Reader, Writer } from '../../api/redis/encoding.ts';

export const KIND = { leaf: 0, unsizedBranch: 1, branch: 2 } as const;

/** The approximate memory that a decoded entry takes besides its text. */
export const ENTRY_OVERHEAD_BYTES = 48;

/** A branch's entry for a subtree. It is never modified, because copies of the branch share it. */
export interface Child {
  readonly page: number;
  readonly count: number;
  /** The total size of the keys and values in the leaves. NaN if release 3 wrote the entry, so every sum that includes it is NaN too. */
  readonly bytes: number;
}

export interface Node {
  /** 0 for an inline root. */
  page: number;
  readonly isLeaf: boolean;
  readonly keys: string[];
  /** Strings in a leaf, and children in a branch. */
  readonly values: (string | Child)[];
}

export const emptyLeaf = (): Node => ({ page: 0, isLeaf: true, keys: [], values: [] });

export const copyNode = ({ page, isLeaf, keys, values }: Node): Node => ({
  page,
  isLeaf,
  keys: keys.slice(),
  values: values.slice(),
});

/** The number of entries in or below the node's first `length` entries. */
export function countOf({ isLeaf, values }: Node, length = values.length): number {
  if (isLeaf) return length;
  let count = 0;
  for (let at = 0; at < length; at++) count += (values[at] as Child).count;
  return count;
}

/** The size of the keys and values that the node itself holds. */
export function ownBytesOf({ isLeaf, keys, values }: Node): number {
  let bytes = 0;
  for (let at = 0; at < keys.length; at++)
    bytes += (keys[at] as string).length + (isLeaf ? (values[at] as string).length : 0);
  return bytes;
}

/** The approximate memory that a decoded node takes. */
export const memoryOf = (node: Node): number => ownBytesOf(node) + ENTRY_OVERHEAD_BYTES * node.keys.length;

/** The entry that a node has in its parent. */
export function childFor(node: Node): Child {
  let bytes = 0;
  if (node.isLeaf) bytes = ownBytesOf(node);
  else for (const child of node.values) bytes += (child as Child).bytes;
  return { page: node.page, count: countOf(node), bytes };
}

/** The page numbers of a node's children. */
export const childPagesOf = ({ isLeaf, values }: Node): number[] =>
  isLeaf ? [] : values.map((child) => (child as Child).page);

export function removeEntries({ keys, values }: Node, at: number, count: number): void {
  keys.splice(at, count);
  values.splice(at, count);
}

/** `hasSizes` is false while the cluster version does not allow branches of kind 2. */
export function encodeNode(writer: Writer, { isLeaf, keys, values }: Node, hasSizes: boolean): void {
  writer.number(isLeaf ? KIND.leaf : hasSizes ? KIND.branch : KIND.unsizedBranch);
  writer.number(keys.length);
  for (let at = 0; at < keys.length; at++) {
    const value = values[at] as string | Child;
    writer.text(keys[at] as string);
    if (typeof value === 'string') writer.text(value);
    else {
      writer.number(value.page);
      writer.number(value.count);
      if (hasSizes) writer.number(value.bytes >= 0 ? value.bytes + 1 : 0);
    }
  }
}

/** Without `hasSizes`, every kind but 0 is a branch of release 3, as it is for that release. */
export function decodeNode(reader: Reader, page: number, hasSizes: boolean): Node {
  const kind = reader.number();
  const isSized = hasSizes && kind === KIND.branch;
  const node: Node = { page, isLeaf: kind === KIND.leaf, keys: [], values: [] };
  for (let left = reader.number(); left > 0; left--) {
    node.keys.push(reader.text());
    node.values.push(node.isLeaf ? reader.text() : decodeChild(reader, isSized));
  }
  return node;
}

const decodeChild = (reader: Reader, isSized: boolean): Child => ({
  page: reader.number(),
  count: reader.number(),
  bytes: isSized ? (reader.number() || NaN) - 1 : NaN,
});
