/**
 * A counted B+ tree: the one structure behind every Redis collection. Entries are found by key or by index in O(log n), so the same
 * tree is a sorted map or, with empty keys, a list. A small root is stored inline, in the key's record; any other node is a page.
 *
 *     node     kind (0 leaf, 1 branch), number of entries, and for each entry its key and then
 *              in a leaf: the value
 *              in a branch: the child's page number and entry count
 *     tree     entry count; unless 0: total bytes, the root's page number, and for page 0 the root node
 *
 * Numbers and text are as in `encoding.ts`. A branch's key is a lower bound of its child's keys, and the first is not used.
 */
import { Malformed, type Reader, type Writer } from '../../api/redis/encoding.ts';
import { COST, costOfBytes, costOfComparing, type Work } from './work.ts';

const ENTRIES_MAX = 64;
const ROOT_ENTRIES_MAX = 128;
/** A node that falls below this size is merged with a neighbour, if they fit into one. */
const ENTRIES_MIN = 16;
/** A node above this size is split, so that a small change does not rewrite large neighbours. */
const NODE_BYTES_MAX = 4 * 1024;
const DEPTH_MAX = 64;

interface Child {
  readonly page: number;
  readonly count: number;
}

export interface Node {
  /** 0 for an inline root. */
  page: number;
  readonly isLeaf: boolean;
  readonly keys: string[];
  /** Strings in a leaf, and children in a branch. */
  readonly values: (string | Child)[];
}

/** The pages of one collection, with its uncommitted changes. */
export interface Pages {
  readonly work: Work;
  load(page: number): Node;
  /** Schedules the node for writing, and gives it a page number if it has none. Returns false if it was already scheduled. */
  save(node: Node): boolean;
  free(node: Node): void;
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
    this.#storedRoot = reader.number() || decodeNode(reader, 0);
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
    writer.number(typeof root === 'number' ? root : root.page);
    if (typeof root !== 'number' && root.page === 0) encodeNode(writer, root);
  }

  /** The keys in order, if all entries are in one node; otherwise null. */
  get leafKeys(): readonly string[] | null {
    const root = this.#root;
    return root.isLeaf ? root.keys : null;
  }

  get(key: string): string | undefined {
    const { node, at } = last(this.#seekKey(key));
    return node.keys[at] === key ? (node.values[at] as string) : undefined;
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
    return node.values[at] as string;
  }

  /** Only for trees that are not searched by key, because the keys of branches are not updated. */
  insertAt(index: number, key: string, value: string): void {
    this.#splice(this.#seekIndex(index), 0, key, value);
  }

  replaceAt(index: number, value: string): void {
    const path = this.#seekIndex(index);
    const { node, at } = last(path);
    this.#splice(path, 1, node.keys[at], value);
  }

  /** Removes the entries from index `from` up to, but not including, `to`. */
  remove(from: number, to: number): void {
    for (let left = to - from; left > 0;) {
      const path = this.#seekIndex(from);
      const removed = Math.min(left, available(last(path), false));
      this.#splice(path, removed);
      left -= removed;
    }
  }

  /** Visits the entries from index `from` up to `to`, until `visit` returns false. It must not change the tree. */
  scan(from: number, to: number, isReverse: boolean, visit: (key: string, value: string) => unknown): void {
    for (let left = to - from; left > 0;) {
      const step = last(this.#seekIndex(isReverse ? from + left - 1 : to - left));
      const { keys, values } = step.node;
      const taken = Math.min(left, available(step, isReverse));
      for (let i = 0; i < taken; i++) {
        const at = isReverse ? step.at - i : step.at + i;
        const key = keys[at] as string;
        const value = values[at] as string;
        this.#pages.work.charge(COST.element + costOfComparing(key.length + value.length));
        if (visit(key, value) === false) return;
      }
      left -= taken;
    }
  }

  get #root(): Node {
    if (typeof this.#storedRoot === 'number') this.#storedRoot = this.#pages.load(this.#storedRoot);
    return this.#storedRoot;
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
    for (let i = at; i < at + removed; i++)
      this.bytes -= (leaf.keys[i] as string).length + (leaf.values[i] as string).length;
    this.count += growth;
    let lengthBefore = leaf.keys.length;
    if (key === undefined) removeEntries(leaf, at, removed);
    else {
      leaf.keys.splice(at, removed, key);
      leaf.values.splice(at, removed, value);
      this.bytes += key.length + value.length;
      // A request can store many copies of an element that it has loaded once.
      this.#pages.work.charge(costOfBytes(key.length + value.length));
    }
    for (let depth = path.length - 1; depth > 0; depth--) {
      const { node } = path[depth] as Step;
      const parent = path[depth - 1] as Step;
      const parentLength = parent.node.keys.length;
      addToCount(parent.node, parent.at, growth);
      this.#save(node);
      if (node.keys.length === 0) {
        this.#pages.free(node);
        removeEntries(parent.node, parent.at, 1);
      } else if (isOverfull(node, ENTRIES_MAX)) this.#split(parent, edge);
      else if (node.keys.length < ENTRIES_MIN && lengthBefore >= ENTRIES_MIN) this.#merge(parent);
      lengthBefore = parentLength;
    }
    this.#rebalanceRoot(edge);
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
      root = { page: 0, isLeaf: false, keys: [''], values: [{ page: root.page, count: this.count }] };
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
    const count = countOf(right);
    addToCount(parent, at, -count);
    parent.keys.splice(at + 1, 0, bound);
    parent.values.splice(at + 1, 0, { page: right.page, count });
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
      addToCount(parent, at, countOf(right));
      return removeEntries(parent, at + 1, 1);
    }
  }
}

/** Whether an insertion was at either end of the tree. */
type Edge = 'first' | 'last' | null;

const emptyLeaf = (): Node => ({ page: 0, isLeaf: true, keys: [], values: [] });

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

/** The number of entries in or below the node's first `length` entries. */
function countOf({ isLeaf, values }: Node, length = values.length): number {
  if (isLeaf) return length;
  let count = 0;
  for (let at = 0; at < length; at++) count += (values[at] as Child).count;
  return count;
}

/** Replaces the child, because copies of the node share it. */
function addToCount({ values }: Node, at: number, growth: number): void {
  const { page, count } = values[at] as Child;
  values[at] = { page, count: count + growth };
}

function removeEntries({ keys, values }: Node, at: number, count: number): void {
  keys.splice(at, count);
  values.splice(at, count);
}

/** However large its keys, a branch may have three children, which keeps the depth logarithmic. */
function isOverfull(node: Node, entriesMax: number): boolean {
  const { isLeaf, keys } = node;
  if (keys.length > entriesMax) return true;
  if (keys.length <= (isLeaf ? 1 : 3)) return false;
  return bytesOfNode(node) > NODE_BYTES_MAX;
}

/** The size of a node's keys, and of the values in a leaf. */
export function bytesOfNode({ isLeaf, keys, values }: Node): number {
  let bytes = 0;
  for (let at = 0; at < keys.length; at++)
    bytes += (keys[at] as string).length + (isLeaf ? (values[at] as string).length : 0);
  return bytes;
}

/** The shortest prefix of `above` that is greater than `below`. */
function separator(below: string, above: string): string {
  let length = 0;
  while (length < below.length && below.charCodeAt(length) === above.charCodeAt(length)) length++;
  return above.slice(0, length + 1);
}

export const copyNode = ({ page, isLeaf, keys, values }: Node): Node => ({
  page,
  isLeaf,
  keys: keys.slice(),
  values: values.slice(),
});

export function encodeNode(writer: Writer, { isLeaf, keys, values }: Node): void {
  writer.number(isLeaf ? 0 : 1);
  writer.number(keys.length);
  for (let at = 0; at < keys.length; at++) {
    const value = values[at] as string | Child;
    writer.text(keys[at] as string);
    if (typeof value === 'string') writer.text(value);
    else {
      writer.number(value.page);
      writer.number(value.count);
    }
  }
}

export function decodeNode(reader: Reader, page: number): Node {
  const node: Node = { page, isLeaf: reader.number() === 0, keys: [], values: [] };
  for (let left = reader.number(); left > 0; left--) {
    node.keys.push(reader.text());
    node.values.push(node.isLeaf ? reader.text() : { page: reader.number(), count: reader.number() });
  }
  return node;
}
