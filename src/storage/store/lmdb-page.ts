import { NODE, OVERFLOW, OVERFLOW_NODE, PAGE } from './lmdb-layout.ts';
import type { StateKey } from './store.ts';

/** Memory that holds pages. */
export interface Memory {
  readonly bytes: Buffer;
  readonly view: DataView;
}

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

export const memoryOf = (bytes: Buffer): Memory => ({ bytes, view: viewOf(bytes) });

interface PageSource {
  damaged(number: number): Error;
}

/** The location of a value that has pages of its own. */
export interface Overflow {
  readonly firstPage: number;
  readonly transaction: number;
  readonly pages: number;
  readonly bytes: number;
}

/** Reads an i64. Only damage produces one that is too large to be exact. */
export function readInt64(view: DataView, at: number): number {
  const high = view.getInt32(at + 4, true);
  // The multiplication would make V8 allocate even a small number on the heap.
  return high === 0 ? view.getUint32(at, true) : view.getUint32(at, true) + high * 2 ** 32;
}

let packedKey = '';
const packedWords = new Int32Array(512);

/** Returns the start of a key as words, with which comparisons skip a common prefix. A search converts its key only once. */
function wordsOf(key: StateKey): Int32Array {
  if (key === packedKey) return packedWords;
  packedKey = key;
  for (let at = 0; at + 4 <= key.length; at += 4) {
    const low = key.charCodeAt(at) | (key.charCodeAt(at + 1) << 8);
    packedWords[at >> 2] = low | (key.charCodeAt(at + 2) << 16) | (key.charCodeAt(at + 3) << 24);
  }
  return packedWords;
}

/**
 * A branch or leaf page, whose nodes are addressed by their index. The page can be damaged at any time, so each access
 * checks that it stays among the nodes, and otherwise throws `STORE_DAMAGED`.
 */
export class Page {
  readonly #source: PageSource;
  readonly #bytes: Buffer;
  readonly #view: DataView;
  /** Offsets in that memory: of the nodes' offsets, of the first node, and of the end of the page. */
  readonly #body: number;
  readonly #nodesFrom: number;
  readonly #end: number;
  readonly isLeaf: boolean;
  readonly number: number;
  /** The transaction that wrote the page. */
  readonly transaction: number;
  readonly count: number;

  constructor(source: PageSource, { bytes, view }: Memory, start: number, pageSize: number, isLeaf: boolean) {
    const offsetBytes = view.getUint16(start + PAGE.offsetBytes, true);
    this.#source = source;
    this.#bytes = bytes;
    this.#view = view;
    this.#body = start + PAGE.headerBytes;
    this.#nodesFrom = this.#body + view.getUint16(start + PAGE.nodesFrom, true);
    this.#end = start + pageSize;
    this.isLeaf = isLeaf;
    this.number = readInt64(view, start + PAGE.number);
    this.transaction = readInt64(view, start + PAGE.transaction);
    this.count = offsetBytes >> 1;
    const fits = this.#body + offsetBytes <= this.#nodesFrom && this.#nodesFrom < this.#end;
    if (!fits || offsetBytes === 0 || offsetBytes % 2 === 1) throw source.damaged(this.number);
  }

  /** The total size of the nodes. */
  get usedBytes(): number {
    return this.#end - this.#nodesFrom;
  }

  /** The first node that has a key. LMDB ignores the first key of a branch page. */
  get firstKey(): number {
    return this.isLeaf ? 0 : 1;
  }

  /**
   * Whether the nodes fill the end of the page exactly, as LMDB leaves them. The sum of `end - start` shows a missing
   * node, and the sum of `end² - start²` shows an offset that points to another node of the same size.
   */
  isWellFormed(): boolean {
    const { count, usedBytes } = this;
    let bytes = 0;
    let squares = 0;
    for (let index = 0; index < count; index++) {
      const node = this.#nodeAt(index);
      const start = node - this.#nodesFrom;
      const end = this.#endOfNode(node) - this.#nodesFrom;
      bytes += end - start;
      squares += end * end - start * start;
    }
    return bytes === usedBytes && squares === usedBytes * usedBytes;
  }

  isSorted(): boolean {
    for (let index = this.firstKey + 1; index < this.count; index++)
      if (!this.isBelow(index - 1, this, index)) return false;
    return true;
  }

  /** Whether the key of a node is below that of a node in another page. */
  isBelow(index: number, other: Page, otherIndex: number): boolean {
    const view = this.#view;
    const otherView = other.#view;
    const left = this.#nodeAt(index);
    const right = other.#nodeAt(otherIndex);
    const end = NODE.key + Math.min(this.#keyBytes(left), other.#keyBytes(right));
    let at: number = NODE.key;
    while (at + 4 <= end && view.getInt32(left + at, true) === otherView.getInt32(right + at, true)) at += 4;
    for (; at < end; at++) {
      const order = view.getUint8(left + at) - otherView.getUint8(right + at);
      if (order !== 0) return order < 0;
    }
    return this.#keyBytes(left) < other.#keyBytes(right);
  }

  /** Returns the last node whose key is not above `key`. That is -1 if a leaf has none. */
  search(key: StateKey): number {
    const words = wordsOf(key);
    let low = this.firstKey;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1;
      if (this.compare(middle, key, words) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Negative if the node's key is below `key`, and 0 if they are equal. */
  compare(index: number, key: StateKey, words = wordsOf(key)): number {
    const view = this.#view;
    const node = this.#nodeAt(index);
    const keyBytes = view.getUint16(node + NODE.keyBytes, true);
    const common = Math.min(keyBytes, key.length);
    const start = node + NODE.key;
    let at = 0;
    // The last character of a range bound can be `LAST_KEY`, which is not a byte.
    while (at + 4 < common && view.getInt32(start + at, true) === words[at >> 2]) at += 4;
    for (; at < common; at++) {
      const order = view.getUint8(start + at) - key.charCodeAt(at);
      if (order !== 0) return order;
    }
    return keyBytes - key.length;
  }

  key(index: number): StateKey {
    const node = this.#nodeAt(index);
    return this.#bytes.toString('latin1', node + NODE.key, this.#endOfKey(node));
  }

  childNumber(index: number): number {
    const node = this.#nodeAt(index);
    const low = this.#view.getUint32(node, true);
    const high = this.#view.getUint16(node + NODE.flags, true);
    return high === 0 ? low : low + high * 2 ** 32;
  }

  nodeBytes(index: number): number {
    const node = this.#nodeAt(index);
    return this.#endOfNode(node) - node;
  }

  valueBytes(index: number): number {
    return this.#view.getUint32(this.#nodeAt(index) + NODE.valueBytes, true);
  }

  /** Returns a view of the first bytes of a value that has no overflow pages. It is valid only as long as the page. */
  value(index: number, length = this.valueBytes(index)): Uint8Array {
    const { buffer, byteOffset } = this.#bytes;
    return new Uint8Array(buffer, byteOffset + this.#valueAt(index), length);
  }

  /** Reads a u32 at an offset in such a value. */
  wordOfValue(index: number, offset: number): number {
    return this.#view.getUint32(this.#valueAt(index) + offset, true);
  }

  /** Returns null if the value is in this page. */
  overflow(index: number): Overflow | null {
    const view = this.#view;
    if (view.getUint16(this.#nodeAt(index) + NODE.flags, true) !== OVERFLOW_NODE) return null;
    const at = this.#valueAt(index);
    return {
      firstPage: readInt64(view, at + OVERFLOW.firstPage),
      transaction: readInt64(view, at + OVERFLOW.transaction),
      pages: readInt64(view, at + OVERFLOW.pages),
      bytes: this.valueBytes(index),
    };
  }

  /** The unused part of a page can hold older versions of its nodes, which would pass every other check. */
  #nodeAt(index: number): number {
    const node = this.#body + this.#view.getUint16(this.#body + 2 * index, true);
    if (node < this.#nodesFrom || node + NODE.key > this.#end || this.#endOfKey(node) > this.#end)
      throw this.#source.damaged(this.number);
    return node;
  }

  #valueAt(index: number): number {
    const node = this.#nodeAt(index);
    this.#endOfNode(node);
    return this.#endOfKey(node);
  }

  #keyBytes(node: number): number {
    return this.#view.getUint16(node + NODE.keyBytes, true);
  }

  #endOfKey(node: number): number {
    return node + NODE.key + this.#keyBytes(node);
  }

  /** Includes the padding to an even size. Throws unless the value is in the page too. */
  #endOfNode(node: number): number {
    let end = this.#endOfKey(node);
    if (this.isLeaf) {
      const flags = this.#view.getUint16(node + NODE.flags, true);
      end += flags === OVERFLOW_NODE ? OVERFLOW.bytes : this.#view.getUint32(node + NODE.valueBytes, true);
      if (flags > OVERFLOW_NODE || end > this.#end) throw this.#source.damaged(this.number);
    }
    return end + (end & 1);
  }
}
