import { NODE, OVERFLOW, OVERFLOW_NODE, PAGE } from './lmdb-layout.ts';
import type { StateKey } from './store.ts';

/** Memory that holds one page at a time. */
export class Frame {
  readonly memory: ArrayBuffer;
  readonly bytes: Buffer;
  readonly view: DataView;
  /** 1 for each node whose key has been verified. */
  readonly verified: Uint8Array;

  constructor(pageSize: number) {
    const memory = new ArrayBuffer(pageSize + pageSize / NODE.key);
    this.memory = memory;
    this.bytes = Buffer.from(memory, 0, pageSize);
    this.view = new DataView(memory, 0, pageSize);
    this.verified = new Uint8Array(memory, pageSize);
  }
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

/** A copy of a branch or leaf page, whose nodes are addressed by their index. Check `isWellFormed` before reading them. */
export class Page {
  readonly frame: Frame;
  readonly isLeaf: boolean;
  readonly number: number;
  /** The transaction that wrote the page. */
  readonly transaction: number;
  readonly count: number;
  /** The total size of the nodes. */
  readonly usedBytes: number;
  /** The first node that has a key. LMDB ignores the first key of a branch page. */
  readonly firstKey: number;

  constructor(frame: Frame, isLeaf: boolean) {
    const { view, bytes } = frame;
    this.frame = frame;
    this.isLeaf = isLeaf;
    this.firstKey = isLeaf ? 0 : 1;
    this.number = readInt64(view, PAGE.number);
    this.transaction = readInt64(view, PAGE.transaction);
    this.count = view.getUint16(PAGE.offsetBytes, true) / 2;
    this.usedBytes = bytes.length - PAGE.headerBytes - view.getUint16(PAGE.nodesFrom, true);
  }

  /**
   * Whether the nodes fill the end of the page exactly, as LMDB leaves them. The sum of `end - start` shows a missing
   * node, and the sum of `end² - start²` shows an offset that points to another node of the same size.
   */
  isWellFormed(): boolean {
    const { count, usedBytes } = this;
    const pageSize = this.frame.bytes.length;
    const nodesFrom = pageSize - usedBytes;
    if (count === 0 || !Number.isInteger(count) || PAGE.headerBytes + 2 * count > nodesFrom) return false;
    let bytes = 0;
    let squares = 0;
    for (let index = 0; index < count; index++) {
      const start = this.#nodeAt(index);
      if (start < nodesFrom || start + NODE.key > pageSize) return false;
      const end = this.#endOfNode(start);
      if (end > pageSize) return false;
      bytes += end - start;
      squares += end * end - start * start;
    }
    return bytes === usedBytes && squares === pageSize * pageSize - nodesFrom * nodesFrom;
  }

  isSorted(): boolean {
    for (let index = this.firstKey + 1; index < this.count; index++)
      if (!this.isBelow(index - 1, this, index)) return false;
    return true;
  }

  /** Whether the key of a node is below that of a node in another page. */
  isBelow(index: number, other: Page, otherIndex: number): boolean {
    const { view } = this.frame;
    const otherView = other.frame.view;
    const left = this.#nodeAt(index);
    const right = other.#nodeAt(otherIndex);
    const end = NODE.key + Math.min(this.#keyBytes(left), other.#keyBytes(right));
    for (let at: number = NODE.key; at < end; at++) {
      const order = view.getUint8(left + at) - otherView.getUint8(right + at);
      if (order !== 0) return order < 0;
    }
    return this.#keyBytes(left) < other.#keyBytes(right);
  }

  /** Returns the last node whose key is not above `key`. That is -1 if a leaf has none. */
  search(key: StateKey): number {
    let low = this.firstKey;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1;
      if (this.compare(middle, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Negative if the node's key is below `key`, and 0 if they are equal. */
  compare(index: number, key: StateKey): number {
    const { view } = this.frame;
    const node = this.#nodeAt(index);
    const keyBytes = this.#keyBytes(node);
    const common = Math.min(keyBytes, key.length);
    for (let at = 0; at < common; at++) {
      const order = view.getUint8(node + NODE.key + at) - key.charCodeAt(at);
      if (order !== 0) return order;
    }
    return keyBytes - key.length;
  }

  key(index: number): StateKey {
    const node = this.#nodeAt(index);
    return this.frame.bytes.toString('latin1', node + NODE.key, this.#endOfKey(node));
  }

  childNumber(index: number): number {
    return this.frame.bytes.readUIntLE(this.#nodeAt(index), 6);
  }

  nodeBytes(index: number): number {
    const node = this.#nodeAt(index);
    return this.#endOfNode(node) - node;
  }

  valueBytes(index: number): number {
    return this.frame.view.getUint32(this.#nodeAt(index) + NODE.valueBytes, true);
  }

  /** Returns a view of the first bytes of a value that has no overflow pages. */
  value(index: number, length = this.valueBytes(index)): Uint8Array {
    return new Uint8Array(this.frame.memory, this.#valueAt(index), length);
  }

  /** Reads a u32 at an offset in such a value. */
  wordOfValue(index: number, offset: number): number {
    return this.frame.view.getUint32(this.#valueAt(index) + offset, true);
  }

  /** Returns null if the value is in this page. */
  overflow(index: number): Overflow | null {
    const { view } = this.frame;
    if (view.getUint16(this.#nodeAt(index) + NODE.flags, true) !== OVERFLOW_NODE) return null;
    const at = this.#valueAt(index);
    return {
      firstPage: readInt64(view, at + OVERFLOW.firstPage),
      transaction: readInt64(view, at + OVERFLOW.transaction),
      pages: readInt64(view, at + OVERFLOW.pages),
      bytes: this.valueBytes(index),
    };
  }

  #nodeAt(index: number): number {
    return PAGE.headerBytes + this.frame.view.getUint16(PAGE.headerBytes + 2 * index, true);
  }

  #valueAt(index: number): number {
    return this.#endOfKey(this.#nodeAt(index));
  }

  #keyBytes(node: number): number {
    return this.frame.view.getUint16(node + NODE.keyBytes, true);
  }

  #endOfKey(node: number): number {
    return node + NODE.key + this.#keyBytes(node);
  }

  /** Includes the padding to an even size. Infinity if the node has invalid flags. */
  #endOfNode(node: number): number {
    const { view } = this.frame;
    let end = this.#endOfKey(node);
    if (this.isLeaf) {
      const flags = view.getUint16(node + NODE.flags, true);
      if (flags > OVERFLOW_NODE) return Infinity;
      end += flags === OVERFLOW_NODE ? OVERFLOW.bytes : view.getUint32(node + NODE.valueBytes, true);
    }
    return end + (end & 1);
  }
}
