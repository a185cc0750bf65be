/**
 * A counted B+ tree: the one structure behind every Redis collection. Entries are found by key or by index in O(log n), so the same
 * tree is a sorted map or, with empty keys, a list. A small root is stored inline, in the key's record; any other node is a page.
 *
 *     tree     entry count; unless 0: total bytes, the root's page number, and for page 0 the root node (`pages/node.ts`)
 */
import { copyText, Malformed, type Writer } from '../../api/redis/encoding.ts';
import { Branch, type Child } from '../pages/branch.ts';
import type { ByteReader } from '../pages/byte-reader.ts';
import { Leaf } from '../pages/leaf.ts';
import { bytesBelow, childFor, countOf, decodeInlineRoot, encodeNode } from '../pages/node.ts';
import { ENTRY_OVERHEAD_BYTES, type Node } from '../pages/node.ts';
import { COST, costOfBytes, costOfComparing, type Work } from './work.ts';

const ENTRIES_MAX = 64;
const ROOT_ENTRIES_MAX = 128;
/** A node that falls below this size is merged with a neighbour, if they fit into one. */
const ENTRIES_MIN = 16;
/** A node above this size is split, so that a small change does not rewrite large neighbours. */
export const NODE_BYTES_MAX = 4 * 1024;
const DEPTH_MAX = 64;

/** The pages of one collection, with its uncommitted changes. */
export interface Pages {
  readonly work: Work;
  /** How often `shrink` has dropped pages. */
  readonly drops: number;
  load(page: number): Node;
  /** Like `load`, but neither keeps the node nor charges for it. */
  peek(page: number): Node;
  /** Schedules the node for writing, which can give it a new page number. Returns false if it was already scheduled. */
  save(node: Node): boolean;
  free(node: Node): void;
  /** Frees a subtree without loading it. The height of a leaf is 0. */
  detach(page: number, height: number): void;
  /** Limits the memory that the request's pages take. Afterwards, `load` can return a new object for a page. */
  shrink(): void;
}

/** A position in a branch. */
interface Step {
  readonly node: Branch;
  readonly at: number;
  /** The position of the branch in its parent; null for the root. */
  readonly above: Step | null;
}

/** A position in a leaf, and the way to it from the root. */
interface Path {
  readonly leaf: Leaf;
  readonly at: number;
  readonly above: Step | null;
}

/** The result of a search for a key. */
interface Found {
  readonly key: string;
  readonly value: string | undefined;
  readonly path: Path;
  /** See `Pages.drops`. */
  readonly drops: number;
}

export class Tree {
  count = 0;
  /** The total size of keys and values. */
  bytes = 0;
  readonly #pages: Pages;
  /** A page number until the root is needed. */
  #storedRoot: Node | number;
  /** The result of the last search, if that was a `get`. Every change begins with a search. Many commands read an entry and then write it. */
  #found: Found | null = null;

  constructor(pages: Pages, reader?: ByteReader) {
    this.#pages = pages;
    this.count = reader?.number() ?? 0;
    if (reader === undefined || this.count === 0) {
      this.#storedRoot = new Leaf();
      return;
    }
    this.bytes = reader.number();
    this.#storedRoot = reader.number() || decodeInlineRoot(reader);
    this.reopen();
  }

  /** Starts a request, and charges for an inline root. */
  reopen(): void {
    this.#found = null;
    if (this.rootPage !== 0 || this.count === 0) return;
    this.#pages.work.earnData(this.count, 0);
    this.#pages.work.charge(COST.element * this.count);
  }

  /** Ends a request that has used pages. The tree keeps none of them. */
  close(): void {
    this.#found = null;
    const root = this.#storedRoot;
    if (typeof root === 'number') return;
    // In a damaged tree, the root can have entries although the count is 0. Such a root is not stored.
    if (this.count === 0 && (root.page !== 0 || root.length > 0)) this.#storedRoot = new Leaf();
    else if (root.page !== 0) this.#storedRoot = root.page;
  }

  /** Moves the root into or out of a page. It charges no work, because the request can no longer be aborted. */
  placeRoot(): void {
    const root = this.#storedRoot;
    if (typeof root === 'number') return;
    if (root.isLeaf && this.bytes <= NODE_BYTES_MAX) this.#pages.free(root);
    else if (root.page === 0) this.#pages.save(root);
    // The storage can overwrite the old record in place.
    if (root.isLeaf && root.page === 0) root.unshare();
  }

  /** Call this after `placeRoot`. */
  encode(writer: Writer): void {
    const root = this.#storedRoot;
    writer.number(this.count);
    if (this.count === 0) return;
    writer.number(this.bytes);
    writer.number(this.rootPage);
    if (typeof root !== 'number' && root.page === 0) encodeNode(writer, root);
  }

  /** The page number of a stored root; 0 if it is inline. */
  get rootPage(): number {
    const root = this.#storedRoot;
    return typeof root === 'number' ? root : root.page;
  }

  get work(): Work {
    return this.#pages.work;
  }

  /** An estimate of the number of leaves, which assumes that they are full. */
  get leafCount(): number {
    return Math.min(this.count, Math.ceil(Math.max(this.count / ENTRIES_MAX, this.bytes / NODE_BYTES_MAX)));
  }

  /** True if all entries are in one node. */
  get isFlat(): boolean {
    return this.#root.isLeaf;
  }

  /** The index of a key in a flat tree that is not sorted, or -1. */
  indexOf(key: string): number {
    const root = this.#root;
    if (!root.isLeaf) throw new Malformed();
    return root.indexOf(key);
  }

  get(key: string): string | undefined {
    return (this.#found = this.#find(key)).value;
  }

  /** Returns the previous value. */
  set(key: string, value: string): string | undefined {
    const { path, value: old } = this.#find(key);
    if (old === undefined) this.#insert(path, key, value);
    else if (old !== value) this.#replace(path, value, old);
    return old;
  }

  /** Returns the previous value. */
  delete(key: string): string | undefined {
    const { path, value } = this.#find(key);
    if (value !== undefined) this.#removeAt(path, 1, key, value);
    return value;
  }

  /** The number of entries whose keys are below this one. */
  rank(key: string): number {
    const { at, above } = this.#seekKey(key);
    let rank = at;
    for (let step = above; step !== null; step = step.above) rank += step.node.countBefore(step.at);
    return rank;
  }

  keyAt(index: number): string {
    const { leaf, at } = this.#seekIndex(index);
    return leaf.keyAt(at);
  }

  valueAt(index: number): string {
    const { leaf, at } = this.#seekIndex(index);
    return leaf.valueAt(at);
  }

  /** Only for trees that are not searched by key, because the keys of branches are not updated. */
  insertAt(index: number, key: string, value: string): void {
    this.#insert(this.#seekIndex(index), key, value);
  }

  /** Adds entries at the end, with one descent for each leaf that they fill. In a tree that is searched by key, they must be the highest. */
  append(keys: readonly string[], values: readonly string[]): void {
    for (let next = 0; next < keys.length;) {
      const path = this.#seekIndex(this.count);
      const { leaf } = path;
      const edge = edgeOf(path);
      const entriesMax = path.above === null ? ROOT_ENTRIES_MAX : ENTRIES_MAX;
      const [first, bytesBefore] = [next, leaf.ownBytes];
      // The last entry makes the leaf overfull, so the split moves it to a new leaf.
      do leaf.insert(leaf.length, keys[next] as string, values[next++] as string);
      while (next < keys.length && leaf.length <= entriesMax && leaf.ownBytes <= NODE_BYTES_MAX);
      this.#pages.work.charge(COST.element * (next - first));
      this.#countAdded(next - first, leaf.ownBytes - bytesBefore);
      this.#propagate(path, next - first, leaf.ownBytes - bytesBefore, edge === null ? null : 'last');
    }
  }

  replaceAt(index: number, value: string): void {
    this.#replace(this.#seekIndex(index), value);
  }

  /** Removes the entries from index `from` up to, but not including, `to`. It loads only the pages at both ends of the range. */
  remove(from: number, to: number): void {
    if (to <= from) return;
    const path = this.#seekIndex(from);
    if (available(path, false) < to - from) this.#removeSubtrees(from, to, depthOf(path));
    else this.#removeAt(path, to - from);
  }

  /** Removes the entries from index `from` up to `to` that `isRemoved` selects, and returns their number. It must not use the tree. */
  removeWhere(from: number, to: number, isRemoved: (key: string, value: string) => boolean): number {
    const countBefore = this.count;
    for (let left = to - from; left > 0;) {
      const path = this.#seekIndex(to - left - (countBefore - this.count));
      const { leaf, at } = path;
      const taken = Math.min(left, available(path, false));
      const [lengthBefore, bytesBefore] = [leaf.length, leaf.ownBytes];
      leaf.removeWhere(at, at + taken, (key, value) => {
        this.#chargeVisit(key, value);
        return isRemoved(key, value);
      });
      left -= taken;
      if (leaf.length < lengthBefore)
        this.#propagate(path, leaf.length - lengthBefore, leaf.ownBytes - bytesBefore, null);
    }
    return countBefore - this.count;
  }

  /** Visits the entries from index `from` up to `to`, until `visit` returns false. It must not change the tree. */
  scan(from: number, to: number, isReverse: boolean, visit: (key: string, value: string) => unknown): void {
    const charged = (key: string, value: string): unknown => {
      this.#chargeVisit(key, value);
      return visit(key, value);
    };
    for (let left = to - from; left > 0;) {
      const path = this.#seekIndex(isReverse ? from + left - 1 : to - left);
      const taken = Math.min(left, available(path, isReverse));
      const first = isReverse ? path.at + 1 - taken : path.at;
      if (!path.leaf.scan(first, first + taken, isReverse, charged)) return;
      left -= taken;
    }
  }

  get #root(): Node {
    if (typeof this.#storedRoot === 'number') this.#storedRoot = this.#pages.load(this.#storedRoot);
    return this.#storedRoot;
  }

  #chargeVisit(key: string, value: string): void {
    this.#pages.work.charge(COST.element + costOfComparing(key.length + value.length));
  }

  #save(node: Node): void {
    if (this.#pages.save(node)) this.#pages.work.charge(2 * COST.page);
  }

  #child(branch: Branch, at: number): Node {
    return this.#pages.load(branch.pageAt(at));
  }

  #find(key: string): Found {
    const found = this.#found;
    const path = this.#seekKey(key);
    if (path === found?.path) return found;
    const value = path.leaf.hasKeyAt(path.at, key) ? path.leaf.valueAt(path.at) : undefined;
    return { key, value, path, drops: this.#pages.drops };
  }

  /** Descends to the first entry whose key is at least this one, or to the end of the leaf where it belongs. */
  #seekKey(key: string): Path {
    const pages = this.#pages;
    const found = this.#found;
    this.#found = null;
    pages.work.charge(costOfComparing(key.length));
    pages.shrink();
    if (found?.key !== key || found.drops !== pages.drops) return this.#descend(key, 0);
    // The charges are those of another descent, which would load no page.
    for (let depth = depthOf(found.path); depth >= 0; depth--) pages.work.charge(COST.lookup);
    return found.path;
  }

  #seekIndex(index: number): Path {
    this.#found = null;
    this.#pages.shrink();
    return this.#descend(null, index);
  }

  /** Descends to a key or, if that is null, to an index. */
  #descend(key: string | null, index: number): Path {
    let above: Step | null = null;
    let left = index;
    for (let node = this.#root, depth = 0; depth < DEPTH_MAX; depth++) {
      this.#pages.work.charge(COST.lookup);
      if (node.isLeaf) return { leaf: node, at: key === null ? left : node.search(key), above };
      const at = key === null ? node.searchIndex(left) : node.search(key);
      if (key === null) left -= node.countBefore(at);
      above = { node, at, above };
      node = this.#child(node, at);
    }
    throw new Malformed();
  }

  #insert(path: Path, key: string, value: string): void {
    const edge = edgeOf(path);
    path.leaf.insert(path.at, key, value);
    this.#countAdded(1, key.length + value.length);
    this.#propagate(path, 1, key.length + value.length, edge);
  }

  #replace(path: Path, value: string, old?: string): void {
    const { leaf, at } = path;
    const bytesBefore = leaf.ownBytes;
    leaf.replace(at, value, old);
    this.#countAdded(1, leaf.keyBytesAt(at) + value.length);
    this.#propagate(path, 0, leaf.ownBytes - bytesBefore, null);
  }

  /** See `Leaf.remove`. */
  #removeAt(path: Path, count: number, key?: string, value?: string): void {
    const { leaf, at } = path;
    const bytesBefore = leaf.ownBytes;
    leaf.remove(at, count, key, value);
    this.#propagate(path, -count, leaf.ownBytes - bytesBefore, null);
  }

  #countAdded(count: number, bytes: number): void {
    const { work } = this.#pages;
    work.workingSet.changedBytes += bytes + ENTRY_OVERHEAD_BYTES * count;
    work.holdElements(count, bytes);
    // A request can store many copies of an element that it has loaded once.
    work.charge(costOfBytes(bytes));
  }

  /** Updates and rebalances the nodes on a path, after its leaf has grown by this many entries and bytes. */
  #propagate(path: Path, growth: number, bytes: number, edge: Edge): void {
    this.count += growth;
    this.bytes += bytes;
    let node: Node = path.leaf;
    let lengthBefore = node.length - growth;
    for (let step = path.above; step !== null; step = step.above) {
      const { node: parent, at } = step;
      const parentLength = parent.length;
      const oldCount = parent.countAt(at);
      const oldBytes = parent.bytesAt(at);
      this.#save(node);
      // An entry of release 3 gets its size as soon as the sizes below it are known.
      const size = Number.isNaN(oldBytes) ? bytesBelow(node) : oldBytes + bytes;
      parent.setChild(at, node.page, oldCount + growth, size);
      if (node.length === 0) {
        this.#pages.free(node);
        parent.remove(at);
      } else if (isOverfull(node, ENTRIES_MAX)) this.#split(parent, at, edge);
      else if (node.length < ENTRIES_MIN && lengthBefore >= ENTRIES_MIN) this.#merge(parent, at);
      node = parent;
      lengthBefore = parentLength;
    }
    this.#rebalanceRoot(edge);
  }

  #removeSubtrees(from: number, to: number, height: number): void {
    const root = this.#root;
    const cut: Cut = { bytes: 0, subtrees: [] };
    this.#cut(root, height, from, to, cut);
    this.count -= to - from;
    // Subtrees of release 3 have to be read to learn their sizes. The total is known, so reading the smaller side is enough.
    const unsized = cut.subtrees.reduce((sum, [{ count, bytes }]) => sum + (bytes >= 0 ? 0 : count), 0);
    if (unsized > this.count) this.bytes = this.#measure(root, height);
    else this.bytes -= cut.subtrees.reduce((sum, subtree) => sum + this.#sizeOf(...subtree), cut.bytes);
    for (const [{ page }, below] of cut.subtrees) this.#pages.detach(page, below);
    this.#rebalanceRoot(null);
  }

  /** Removes a range of the entries below a node. The caller saves the node. */
  #cut(node: Node, height: number, from: number, to: number, cut: Cut): void {
    if (node.isLeaf !== (height === 0)) throw new Malformed();
    if (node.isLeaf) {
      cut.bytes += node.ownBytes;
      node.remove(from, to - from);
      cut.bytes -= node.ownBytes;
      return;
    }
    const shortened: number[] = [];
    for (let at = 0, start = 0; at < node.length && start < to;) {
      const entry = node.childAt(at);
      const [first, end] = [Math.max(0, from - start), Math.min(entry.count, to - start)];
      start += entry.count;
      this.#pages.work.charge(COST.lookup);
      if (first >= end) at++;
      else if (end - first === entry.count) {
        cut.subtrees.push([entry, height - 1]);
        node.remove(at);
      } else {
        const child = this.#child(node, at);
        this.#cut(child, height - 1, first, end, cut);
        this.#save(child);
        node.setChild(at, child.page, countOf(child), bytesBelow(child));
        if (child.length < ENTRIES_MIN) shortened.unshift(at);
        at++;
      }
    }
    for (const at of shortened) this.#merge(node, at);
  }

  #sizeOf({ page, bytes }: Child, height: number): number {
    return bytes >= 0 ? bytes : this.#measure(this.#pages.peek(page), height);
  }

  /** The size of the entries below a node. This is not charged, so that a collection of release 3 can be trimmed at any size. */
  #measure(node: Node, height: number): number {
    if (node.isLeaf !== (height === 0)) throw new Malformed();
    if (node.isLeaf) return node.ownBytes;
    return node.children.reduce((sum, child) => sum + this.#sizeOf(child, height - 1), 0);
  }

  #rebalanceRoot(edge: Edge): void {
    let root = this.#root;
    if (root.page !== 0) this.#save(root);
    const isSmall = root.isLeaf && this.count <= ROOT_ENTRIES_MAX && this.bytes <= NODE_BYTES_MAX;
    if (isSmall) return;
    while (isOverfull(root, root.isLeaf ? ROOT_ENTRIES_MAX : ENTRIES_MAX)) {
      this.#save(root);
      const { page } = root;
      root = new Branch();
      root.insert(0, '', { page, count: this.count, bytes: this.bytes });
      this.#split(root, 0, edge);
    }
    while (!root.isLeaf && root.length <= 1) {
      this.#pages.free(root);
      root = root.length === 0 ? new Leaf() : this.#child(root, 0);
    }
    this.#storedRoot = root;
  }

  /** Splits a child until all parts fit. At either end of the tree it leaves the old entries together, so that queues fill their pages. */
  #split(parent: Branch, at: number, edge: Edge): void {
    const left = this.#child(parent, at);
    const cut = edge === 'first' ? 1 : edge === 'last' ? left.length - 1 : left.length >>> 1;
    const bound = left.isLeaf ? separator(left.keyAt(cut - 1), left.keyAt(cut)) : left.keyAt(cut);
    const right = left.splitOff(cut);
    this.#save(right);
    const [whole, moved] = [parent.childAt(at), childFor(right)];
    parent.setChild(at, whole.page, whole.count - moved.count, bytesBelow(left));
    parent.insert(at + 1, bound, moved);
    if (isOverfull(right, ENTRIES_MAX)) this.#split(parent, at + 1, null);
    if (isOverfull(left, ENTRIES_MAX)) this.#split(parent, at, null);
  }

  /** Merges a child with the first of its neighbours that has space for it. */
  #merge(parent: Branch, own: number): void {
    for (const at of [own - 1, own]) {
      if (at < 0 || at + 1 >= parent.length) continue;
      const left = this.#child(parent, at);
      const right = this.#child(parent, at + 1);
      const merged = join(left, right, parent.keyAt(at + 1));
      if (merged === null) continue;
      this.#save(merged);
      this.#pages.free(right);
      parent.setChild(at, merged.page, parent.countAt(at) + countOf(right), bytesBelow(merged));
      return parent.remove(at + 1);
    }
  }
}

/** Whether an insertion was at either end of the tree. */
type Edge = 'first' | 'last' | null;

/** What the removal of a range has taken out of a tree. */
interface Cut {
  /** The size of the entries that were removed from the leaves at both ends. */
  bytes: number;
  readonly subtrees: (readonly [child: Child, height: number])[];
}

/** The number of entries from the path's end to the end or start of its leaf. There is one, unless the counts in the branches are wrong. */
function available({ leaf, at }: Path, isReverse: boolean): number {
  if (at >= leaf.length) throw new Malformed();
  return isReverse ? at + 1 : leaf.length - at;
}

/** The number of branches on a path. */
const depthOf = ({ above }: Path | Step): number => (above === null ? 0 : 1 + depthOf(above));

function edgeOf({ leaf, at, above }: Path): Edge {
  let isFirst = at === 0;
  let isLast = at === leaf.length;
  for (let step = above; step !== null; step = step.above) {
    isFirst &&= step.at === 0;
    isLast &&= step.at === step.node.length - 1;
  }
  return isFirst ? 'first' : isLast ? 'last' : null;
}

/** However large its keys, a branch may have three children, which keeps the depth logarithmic. */
function isOverfull(
  { isLeaf, length, ownBytes }: Pick<Node, 'isLeaf' | 'length' | 'ownBytes'>,
  entriesMax: number,
): boolean {
  return length > entriesMax || (length > (isLeaf ? 1 : 3) && ownBytes > NODE_BYTES_MAX);
}

/** Returns one node with the entries of two neighbours, or null if they do not fit. `bound` is the key between them. */
function join(left: Node, right: Node, bound: string): Node | null {
  if (left.isLeaf && right.isLeaf) {
    const size = {
      isLeaf: true,
      length: left.length + right.length,
      ownBytes: left.ownBytes + right.ownBytes,
    };
    return isOverfull(size, ENTRIES_MAX) ? null : left.joined(right);
  }
  if (left.isLeaf || right.isLeaf) throw new Malformed();
  const joined = left.joined(right, bound);
  return isOverfull(joined, ENTRIES_MAX) ? null : joined;
}

/** The shortest prefix of `above` that is greater than `below`. */
function separator(below: string, above: string): string {
  if (above === '') return '';
  let length = 0;
  while (length < below.length && below.charCodeAt(length) === above.charCodeAt(length)) length++;
  // A cached branch must not keep the whole key in memory.
  return copyText(above.slice(0, length + 1));
}
