/**
 * The nodes of a tree (`redis/tree.ts`), and their encoding:
 *
 *     node     kind, number of entries, and for each entry its key and then
 *              in a leaf (kind 0): the value
 *              in a branch (kind 2): the child's page number, its entry count, and its size in bytes plus 1, or 0 if that is unknown
 *              in a branch of release 3 (kind 1, only read): the child's page number and entry count
 *
 * Numbers and text are as in `api/redis/encoding.ts`. A branch's key is a lower bound of its child's keys, and the first is not used.
 *
 * No entry depends on another or on its own offset, so a leaf (`leaf.ts`) is edited by replacing the bytes of one entry. Branches
 * (`branch.ts`) are decoded: they are few enough to be cached, and a search by index reads most of their numbers.
 */
import type { Writer } from '../../api/redis/encoding.ts';
import { Branch, type Child } from './branch.ts';
import type { ByteReader } from './byte-reader.ts';
import { Leaf } from './leaf.ts';

export const KIND = { leaf: 0, branch: 2 } as const;

/** What the working set counts for an entry besides its text. */
export const ENTRY_OVERHEAD_BYTES = 48;

export type Node = Leaf | Branch;

/** The number of entries in or below a node. */
export const countOf = (node: Node): number => (node.isLeaf ? node.length : node.countBefore(node.length));

/** What the working set counts for a node. This is replicated behavior, unlike its actual `memoryBytes`. */
export const workingBytesOf = ({ ownBytes, length }: Node): number =>
  ownBytes + ENTRY_OVERHEAD_BYTES * length;

/** The total size of the keys and values in or below a node, or NaN if that is unknown. */
export function bytesBelow(node: Node): number {
  if (node.isLeaf) return node.ownBytes;
  let bytes = 0;
  for (let at = 0; at < node.length; at++) bytes += node.bytesAt(at);
  return bytes;
}

/** The entry that a node has in its parent. */
export const childFor = (node: Node): Child => ({
  page: node.page,
  count: countOf(node),
  bytes: bytesBelow(node),
});

export function encodeNode(writer: Writer, node: Node): void {
  writer.number(node.isLeaf ? KIND.leaf : KIND.branch);
  node.encode(writer);
}

export function decodeNode(reader: ByteReader, page: number): Node {
  const kind = reader.number();
  return kind === KIND.leaf ? Leaf.decode(reader, page) : Branch.decode(reader, page, kind === KIND.branch);
}

/** Only damage puts a branch into a record. All replicas must read the same from it, which is a branch without sizes. */
export const decodeInlineRoot = (reader: ByteReader): Node =>
  reader.number() === KIND.leaf ? Leaf.decode(reader, 0) : Branch.decode(reader, 0, false);
