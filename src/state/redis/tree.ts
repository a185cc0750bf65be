/**
 * A counted B+ tree: the one structure behind every Redis collection. Entries are found by key or by index in O(log n), so the same
 * tree is a sorted map or, with empty keys, a list. A small root is stored inline, in the key's record; any other node is a page.
 *
 *     tree     entry count; unless 0: total bytes, the root's page number, and for page 0 the root node (`pages/node.ts`)
 */
import { copyText, Malformed, type Reader, type Writer } from '../../api/redis/encoding.ts';
import {
  childFor,
  countOf,
  decodeNode,
  emptyLeaf,
  encodeNode,
  ownBytesOf,
  removeEntries,
} from '../pages/node.ts';
import { ENTRY_OVERHEAD_BYTES, type Child, type Node } from '../pages/node.ts';
import { COST, costOfBytes, costOfComparing, type Work } from './work.ts';

const ENTRIES_MAX = 64;
const ROOT_ENTRIES_MAX = 128;
/** A node that falls below this size is merged with a neighbour, if they fit into one. */
const ENTRIES_MIN = 16;
/** A node above this size is split, so that a small change does not rewrite large neighbours. */
const NODE_BYTES_MAX = 4 * 1024;
const DEPTH_MAX = 64;

/** The pages of one collection, with its uncommitted changes. */
export interface Pages {
  readonly work: Work;
  /** True if branches store the sizes of their children, and subtrees can be detached. */
  readonly hasSizes: boolean;
  /** True once the request has dropped decoded pages. */
  readonly hasDropped: boolean;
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

/** A position in one node on the way from the root to an entry. */
interface Step {
  readonly node: Node;
  readonly at: number;
}

export class Tree {
  count = 0;
  /** The total size of keys and values. */
  bytes = 0;
  readonly #pages: Pages;
  /** A page number until the root is needed. */
  #storedRoot: Node | number = emptyLeaf();

  constructor(pages: Pages, reader?: Reader) {
    this.#pages = pages;
    this.count = reader?.number() ?? 0;
    if (reader === undefined || this.count === 0) return;
    this.bytes = reader.number();
    this.#storedRoot = reader.number() || decodeNode(reader, 0, false);
    this.reopen();
  }

  /** Starts a request: charges for an inline root, and makes the next access load any other root. */
  reopen(): void {
    const root = this.#storedRoot;
    if (typeof root === 'number' || this.count === 0) return;
    if (root.page !== 0) this.#storedRoot = root.page;
    else {
      this.#pages.work.earnData(this.count, 0);
      this.#pages.work.charge(COST.element * this.count);
    }
  }

  /** Moves the root into or out of a page. It charges no work, because the request can no longer be aborted. */
  placeRoot(): void {
    const root = this.#storedRoot;
    if (typeof root === 'number') return;
    if (root.isLeaf && this.bytes <= NODE_BYTES_MAX) this.#pages.free(root);
    else if (root.page === 0) this.#pages.save(root);
  }

  /** Call this after `placeRoot`. */
  encode(writer: Writer): void {
    const root = this.#storedRoot;
    writer.number(this.count);
    if (this.count === 0) return;
    writer.number(this.bytes);
    writer.number(this.rootPage);
    if (typeof root !== 'number' && root.page === 0) encodeNode(writer, root, false);
  }

  /** The page number of a stored root; 0 if it is inline. */
  get rootPage(): number {
    const root = this.#storedRoot;
    return typeof root === 'number' ? root : root.page;
  }

  get work(): Work {
    return this.#pages.work;
  }

  /** See `Pages.hasSizes`. */
  get hasSizes(): boolean {
    return this.#pages.hasSizes;
  }

  /** An estimate of the number of leaves, which assumes that they are full. */
  get leafCount(): number {
    return Math.min(this.count, Math.ceil(Math.max(this.count / ENTRIES_MAX, this.bytes / NODE_BYTES_MAX)));
  }

  /** The keys in order, if all entries are in one node; otherwise null. */
  get leafKeys(): readonly string[] | null {
    const root = this.#root;
    return root.isLeaf ? root.keys : null;
  }

  get(key: string): string | undefined {
    const { node, at } = last(this.#seekKey(key));
    return node.keys[at] === key ? this.#unshared(node.values[at] as string) : undefined;
  }

  /** Returns the previous value. */
  set(key: string, value: string): string | undefined {
    const path = this.#seekKey(key);
    const { node, at } = last(path);
    const old = node.keys[at] === key ? (node.values[at] as string) : undefined;
    if (old !== value) this.#splice(path, old === undefined ? 0 : 1, key, value);
    return old;
  }

  /** Returns the previous value. */
  delete(key: string): string | undefined {
    const path = this.#seekKey(key);
    const { node, at } = last(path);
    const old = node.keys[at] === key ? (node.values[at] as string) : undefined;
    if (old !== undefined) this.#splice(path, 1);
    return old;
  }

  /** The number of entries whose keys are below this one. */
  rank(key: string): number {
    return rankOf(this.#seekKey(key));
  }

  keyAt(index: number): string {
    const { node, at } = last(this.#seekIndex(index));
    return node.keys[at] as string;
  }

  valueAt(index: number): string {
    const { node, at } = last(this.#seekIndex(index));
    return this.#unshared(node.values[at] as string);
  }

  /** Only for trees that are not searched by key, because the keys of branches are not updated. */
  insertAt(index: number, key: string, value: string): void {
    this.#splice(this.#seekIndex(index), 0, key, value);
  }

  /** Adds entries at the end, with one descent for each leaf that they fill. In a tree that is searched by key, they must be the highest. */
  append(keys: readonly string[], values: readonly string[]): void {
    for (let next = 0; next < keys.length;) {
      const path = this.#seekIndex(this.count);
      const { node: leaf } = last(path);
      const edge = this.#edgeOf(path);
      const entriesMax = path.length === 1 ? ROOT_ENTRIES_MAX : ENTRIES_MAX;
      const [first, bytesBefore] = [next, ownBytesOf(leaf)];
      let bytes = bytesBefore;
      // The last entry makes the leaf overfull, so the split moves it to a new leaf.
      do {
        const [key, value] = [keys[next] as string, values[next++] as string];
        leaf.keys.push(key);
        leaf.values.push(value);
        bytes += key.length + value.length;
      } while (next < keys.length && leaf.keys.length <= entriesMax && bytes <= NODE_BYTES_MAX);
      this.#pages.work.charge(COST.element * (next - first));
      this.#countAdded(next - first, bytes - bytesBefore);
      this.#propagate(path, next - first, bytes - bytesBefore, edge === null ? null : 'last');
    }
  }

  replaceAt(index: number, value: string): void {
    const path = this.#seekIndex(index);
    const { node, at } = last(path);
    this.#splice(path, 1, node.keys[at], value);
  }

  /** Removes the entries from index `from` up to, but not including, `to`. It loads only the pages at both ends of the range. */
  remove(from: number, to: number): void {
    for (let left = to - from; left > 0;) {
      const path = this.#seekIndex(from);
      const removed = Math.min(left, available(last(path), false));
      if (removed < left && this.#pages.hasSizes) return this.#removeSubtrees(from, to, path.length - 1);
      this.#splice(path, removed);
      left -= removed;
    }
  }

  /** Removes the entries from index `from` up to `to` that `isRemoved` selects, and returns their number. It must not use the tree. */
  removeWhere(from: number, to: number, isRemoved: (key: string, value: string) => boolean): number {
    const countBefore = this.count;
    for (let left = to - from; left > 0;) {
      const path = this.#seekIndex(to - left - (countBefore - this.count));
      const step = last(path);
      const { keys, values } = step.node;
      const end = step.at + Math.min(left, available(step, false));
      let [keptEnd, removedBytes] = [step.at, 0];
      for (let at = step.at; at < end; at++) {
        const [key, value] = [keys[at] as string, values[at] as string];
        this.#pages.work.charge(COST.element + costOfComparing(key.length + value.length));
        if (isRemoved(key, value)) removedBytes += key.length + value.length;
        else [keys[keptEnd], values[keptEnd++]] = [key, value];
      }
      left -= end - step.at;
      if (keptEnd === end) continue;
      removeEntries(step.node, keptEnd, end - keptEnd);
      this.#propagate(path, keptEnd - end, -removedBytes, null);
    }
    return countBefore - this.count;
  }

  /** Visits the entries from index `from` up to `to`, until `visit` returns false. It must not change the tree. */
  scan(from: number, to: number, isReverse: boolean, visit: (key: string, value: string) => unknown): void {
    const isShort = to - from < ENTRIES_MIN;
    for (let left = to - from; left > 0;) {
      const step = last(this.#seekIndex(isReverse ? from + left - 1 : to - left));
      const { keys, values } = step.node;
      const taken = Math.min(left, available(step, isReverse));
      for (let i = 0; i < taken; i++) {
        const at = isReverse ? step.at - i : step.at + i;
        const key = keys[at] as string;
        const value = values[at] as string;
        this.#pages.work.charge(COST.element + costOfComparing(key.length + value.length));
        if ((isShort ? visit(this.#unshared(key), this.#unshared(value)) : visit(key, value)) === false)
          return;
      }
      left -= taken;
    }
  }

  get #root(): Node {
    if (typeof this.#storedRoot === 'number') this.#storedRoot = this.#pages.load(this.#storedRoot);
    return this.#storedRoot;
  }

  /** Many single entries would keep all their pages in memory, however many of those the working set has dropped. */
  #unshared(text: string): string {
    return this.#pages.hasDropped && text.length > 0 && text.length < NODE_BYTES_MAX ? copyText(text) : text;
  }

  #save(node: Node): void {
    if (this.#pages.save(node)) this.#pages.work.charge(2 * COST.page);
  }

  #child({ values }: Node, at: number): Node {
    return this.#pages.load((values[at] as Child).page);
  }

  /** Descends to the first entry whose key is at least this one, or to the end of the leaf where it belongs. */
  #seekKey(key: string): Step[] {
    this.#pages.work.charge(costOfComparing(key.length));
    return this.#descend(({ isLeaf, keys }) => {
      let low = isLeaf ? 0 : 1;
      for (let high = keys.length; low < high;) {
        const middle = (low + high) >>> 1;
        const other = keys[middle] as string;
        if (isLeaf ? other < key : other <= key) low = middle + 1;
        else high = middle;
      }
      return isLeaf ? low : low - 1;
    });
  }

  #seekIndex(index: number): Step[] {
    let left = index;
    return this.#descend(({ isLeaf, values }) => {
      if (isLeaf) return left;
      let at = 0;
      while (at < values.length - 1 && left >= (values[at] as Child).count)
        left -= (values[at++] as Child).count;
      return at;
    });
  }

  #descend(choose: (node: Node) => number): Step[] {
    this.#pages.shrink();
    const path: Step[] = [];
    for (let node = this.#root; path.length < DEPTH_MAX;) {
      const at = choose(node);
      path.push({ node, at });
      this.#pages.work.charge(COST.lookup);
      if (node.isLeaf) return path;
      node = this.#child(node, at);
    }
    throw new Malformed();
  }

  /** Replaces entries at the end of the path with at most one new entry, and rebalances the nodes on the path. */
  #splice(path: readonly Step[], removed: number, key?: string, value = ''): void {
    const { node: leaf, at } = last(path);
    const growth = (key === undefined ? 0 : 1) - removed;
    const edge = growth <= 0 ? null : this.#edgeOf(path);
    let bytes = 0;
    for (let i = at; i < at + removed; i++)
      bytes -= (leaf.keys[i] as string).length + (leaf.values[i] as string).length;
    if (key === undefined) removeEntries(leaf, at, removed);
    else {
      leaf.keys.splice(at, removed, key);
      leaf.values.splice(at, removed, value);
      bytes += key.length + value.length;
      this.#countAdded(1, key.length + value.length);
    }
    this.#propagate(path, growth, bytes, edge);
  }

  #countAdded(count: number, bytes: number): void {
    const { work } = this.#pages;
    work.workingSet.changedBytes += bytes + ENTRY_OVERHEAD_BYTES * count;
    work.holdElements(count, bytes);
    // A request can store many copies of an element that it has loaded once.
    work.charge(costOfBytes(bytes));
  }

  /** Updates and rebalances the nodes on a path, after its leaf has grown by this many entries and bytes. */
  #propagate(path: readonly Step[], growth: number, bytes: number, edge: Edge): void {
    this.count += growth;
    this.bytes += bytes;
    let lengthBefore = last(path).node.keys.length - growth;
    for (let depth = path.length - 1; depth > 0; depth--) {
      const { node } = path[depth] as Step;
      const parent = path[depth - 1] as Step;
      const parentLength = parent.node.keys.length;
      const old = parent.node.values[parent.at] as Child;
      this.#save(node);
      // An entry of release 3 gets its size as soon as the sizes below it are known.
      const size = Number.isNaN(old.bytes) ? childFor(node).bytes : old.bytes + bytes;
      parent.node.values[parent.at] = { page: node.page, count: old.count + growth, bytes: size };
      if (node.keys.length === 0) {
        this.#pages.free(node);
        removeEntries(parent.node, parent.at, 1);
      } else if (isOverfull(node, ENTRIES_MAX)) this.#split(parent, edge);
      else if (node.keys.length < ENTRIES_MIN && lengthBefore >= ENTRIES_MIN) this.#merge(parent);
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
      cut.bytes += ownBytesOf(node);
      removeEntries(node, from, to - from);
      cut.bytes -= ownBytesOf(node);
      return;
    }
    const shortened: number[] = [];
    for (let at = 0, start = 0; at < node.keys.length && start < to;) {
      const entry = node.values[at] as Child;
      const [first, end] = [Math.max(0, from - start), Math.min(entry.count, to - start)];
      start += entry.count;
      this.#pages.work.charge(COST.lookup);
      if (first >= end) at++;
      else if (end - first === entry.count) {
        cut.subtrees.push([entry, height - 1]);
        removeEntries(node, at, 1);
      } else {
        const child = this.#child(node, at);
        this.#cut(child, height - 1, first, end, cut);
        this.#save(child);
        node.values[at] = childFor(child);
        if (child.keys.length < ENTRIES_MIN) shortened.unshift(at);
        at++;
      }
    }
    for (const at of shortened) this.#merge({ node, at });
  }

  #sizeOf({ page, bytes }: Child, height: number): number {
    return bytes >= 0 ? bytes : this.#measure(this.#pages.peek(page), height);
  }

  /** The size of the entries below a node. This is not charged, so that a collection of release 3 can be trimmed at any size. */
  #measure(node: Node, height: number): number {
    if (node.isLeaf !== (height === 0)) throw new Malformed();
    if (node.isLeaf) return ownBytesOf(node);
    return node.values.reduce((sum: number, child) => sum + this.#sizeOf(child as Child, height - 1), 0);
  }

  #edgeOf(path: readonly Step[]): Edge {
    if (path.every(({ at }) => at === 0)) return 'first';
    return path.every(({ node, at }) => at === node.keys.length - (node.isLeaf ? 0 : 1)) ? 'last' : null;
  }

  #rebalanceRoot(edge: Edge): void {
    let root = this.#root;
    if (root.page !== 0) this.#save(root);
    const isSmall = root.isLeaf && this.count <= ROOT_ENTRIES_MAX && this.bytes <= NODE_BYTES_MAX;
    if (isSmall) return;
    while (isOverfull(root, root.isLeaf ? ROOT_ENTRIES_MAX : ENTRIES_MAX)) {
      this.#save(root);
      const child = { page: root.page, count: this.count, bytes: this.bytes };
      root = { page: 0, isLeaf: false, keys: [''], values: [child] };
      this.#split({ node: root, at: 0 }, edge);
    }
    while (!root.isLeaf && root.keys.length <= 1) {
      this.#pages.free(root);
      root = root.keys.length === 0 ? emptyLeaf() : this.#child(root, 0);
    }
    this.#storedRoot = root;
  }

  /** Splits a child until all parts fit. At either end of the tree it leaves the old entries together, so that queues fill their pages. */
  #split({ node: parent, at }: Step, edge: Edge): void {
    const left = this.#child(parent, at);
    const { isLeaf, keys } = left;
    const cut = edge === 'first' ? 1 : edge === 'last' ? keys.length - 1 : keys.length >>> 1;
    const bound = isLeaf ? separator(keys[cut - 1] as string, keys[cut] as string) : (keys[cut] as string);
    const right: Node = { page: 0, isLeaf, keys: keys.splice(cut), values: left.values.splice(cut) };
    this.#save(right);
    const [whole, moved] = [parent.values[at] as Child, childFor(right)];
    const rest = { page: whole.page, count: whole.count - moved.count, bytes: childFor(left).bytes };
    parent.keys.splice(at + 1, 0, bound);
    parent.values.splice(at, 1, rest, moved);
    if (isOverfull(right, ENTRIES_MAX)) this.#split({ node: parent, at: at + 1 }, null);
    if (isOverfull(left, ENTRIES_MAX)) this.#split({ node: parent, at }, null);
  }

  /** Merges a child with the first of its neighbours that has space for it. */
  #merge({ node: parent, at: own }: Step): void {
    for (const at of [own - 1, own]) {
      if (at < 0 || at + 1 >= parent.keys.length) continue;
      const left = this.#child(parent, at);
      const right = this.#child(parent, at + 1);
      const keys = left.keys.concat(right.keys);
      if (!left.isLeaf) keys[left.keys.length] = parent.keys[at + 1] as string;
      const merged = { ...left, keys, values: left.values.concat(right.values) };
      if (isOverfull(merged, ENTRIES_MAX)) continue;
      this.#save(merged);
      this.#pages.free(right);
      const count = (parent.values[at] as Child).count + countOf(right);
      parent.values[at] = { ...childFor(merged), count };
      return removeEntries(parent, at + 1, 1);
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

const last = (path: readonly Step[]): Step => path[path.length - 1] as Step;

/** The number of entries from the step to the end or start of its leaf. There is one, unless the counts in the branches are wrong. */
function available({ node, at }: Step, isReverse: boolean): number {
  if (at >= node.keys.length) throw new Malformed();
  return isReverse ? at + 1 : node.keys.length - at;
}

function rankOf(path: readonly Step[]): number {
  let rank = 0;
  for (const { node, at } of path) rank += countOf(node, at);
  return rank;
}

/** However large its keys, a branch may have three children, which keeps the depth logarithmic. */
function isOverfull(node: Node, entriesMax: number): boolean {
  const { length } = node.keys;
  return length > entriesMax || (length > (node.isLeaf ? 1 : 3) && ownBytesOf(node) > NODE_BYTES_MAX);
}

/** The shortest prefix of `above` that is greater than `below`. */
function separator(below: string, above: string): string {
  let length = 0;
  while (length < below.length && below.charCodeAt(length) === above.charCodeAt(length)) length++;
  return above.slice(0, length + 1);
}
