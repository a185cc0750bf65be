import { Malformed, type Writer } from '../../api/redis/encoding.ts';
import { textOf } from '../../base/byte-strings.ts';
import type { ByteReader } from './byte-reader.ts';

/** A branch's entry for a subtree. It is never modified, because copies of the branch share it. */
export interface Child {
  readonly page: number;
  readonly count: number;
  /** The total size of the keys and values in the leaves. NaN if release 3 wrote the entry, so every sum that includes it is NaN too. */
  readonly bytes: number;
}

const isEncodable = (value: number): boolean => value >= 0 && value <= Number.MAX_SAFE_INTEGER;

/** Damaged counts can lead to numbers that have no encoding. A cached branch must not differ from the stored one even then. */
export function childOf(page: number, count: number, bytes: number): Child {
  if (!isEncodable(page) || !isEncodable(count)) throw new Malformed();
  return { page, count, bytes: bytes >= 0 && isEncodable(bytes + 1) ? bytes : NaN };
}

/** The approximate memory of a branch's objects, and of one entry besides its key. */
const OVERHEAD_BYTES = { branch: 256, entry: 136 } as const;

/** A decoded branch of a tree. It shares its arrays with its copies until it changes them. */
export class Branch {
  readonly isLeaf = false;
  /** 0 for an inline root. */
  page = 0;
  /** The size of the keys. */
  ownBytes: number;
  #keys: readonly string[];
  /** The `headOf` each key. A search compares these first, because each string is a miss in the processor's cache. */
  #heads: readonly number[];
  #children: Child[];
  #isShared = false;

  constructor(
    keys: readonly string[],
    children: Child[],
    ownBytes = sizeOf(keys),
    heads: readonly number[] = keys.map(headOf),
  ) {
    this.#keys = keys;
    this.#heads = heads;
    this.#children = children;
    this.ownBytes = ownBytes;
  }

  /** Reads the number of entries and the entries. */
  static decode(reader: ByteReader, page: number, hasSizes: boolean): Branch {
    const text = textOf(reader.bytes);
    const keys: string[] = [];
    const children: Child[] = [];
    for (let left = reader.number(); left > 0; left--) {
      const keyBytes = reader.skipText();
      keys.push(text.slice(reader.at - keyBytes, reader.at));
      children.push(childOf(reader.number(), reader.number(), hasSizes ? reader.number() - 1 : NaN));
    }
    const branch = new Branch(keys, children);
    branch.page = page;
    return branch;
  }

  get length(): number {
    return this.#children.length;
  }

  /** Valid until the branch changes. */
  get children(): readonly Child[] {
    return this.#children;
  }

  /** The approximate memory that the branch takes. */
  get memoryBytes(): number {
    return OVERHEAD_BYTES.branch + OVERHEAD_BYTES.entry * this.length + 2 * this.ownBytes;
  }

  encode(writer: Writer): void {
    writer.number(this.length);
    for (let at = 0; at < this.length; at++) {
      const { page, count, bytes } = this.childAt(at);
      writer.text(this.keyAt(at));
      writer.number(page);
      writer.number(count);
      writer.number(bytes >= 0 ? bytes + 1 : 0);
    }
  }

  keyAt(at: number): string {
    return this.#keys[at] as string;
  }

  childAt(at: number): Child {
    return this.#children[at] as Child;
  }

  /** The position of the child to which a key belongs. */
  search(key: string): number {
    const heads = this.#heads;
    const head = headOf(key);
    let low = 1;
    for (let high = heads.length; low < high;) {
      const middle = (low + high) >>> 1;
      const other = heads[middle] as number;
      if (other === head ? this.keyAt(middle) <= key : other < head) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  setChild(at: number, child: Child): void {
    this.#ownChildren()[at] = child;
  }

  insert(at: number, key: string, child: Child): void {
    this.#keys = this.#keys.toSpliced(at, 0, key);
    this.#heads = this.#heads.toSpliced(at, 0, headOf(key));
    this.#ownChildren().splice(at, 0, child);
    this.ownBytes += key.length;
  }

  remove(at: number): void {
    this.ownBytes -= this.keyAt(at).length;
    this.#keys = this.#keys.toSpliced(at, 1);
    this.#heads = this.#heads.toSpliced(at, 1);
    this.#ownChildren().splice(at, 1);
  }

  /** Moves the entries from this position on to a new branch. */
  splitOff(at: number): Branch {
    const right = new Branch(this.#keys.slice(at), this.#ownChildren().splice(at));
    this.#keys = this.#keys.slice(0, at);
    this.#heads = this.#heads.slice(0, at);
    this.ownBytes -= right.ownBytes;
    return right;
  }

  /** Returns a branch with this one's page number, and the entries of both. `bound` is the key of `right` in their parent. */
  joined(right: Branch, bound: string): Branch {
    if (right.length === 0) throw new Malformed();
    const keys = this.#keys.concat(bound, right.#keys.slice(1));
    const joined = new Branch(keys, this.#children.concat(right.#children));
    joined.page = this.page;
    return joined;
  }

  /** Returns a branch with the same entries. Changes of either do not affect the other. */
  copy(): Branch {
    const copy = new Branch(this.#keys, this.#children, this.ownBytes, this.#heads);
    copy.page = this.page;
    copy.#isShared = this.#isShared = true;
    return copy;
  }

  #ownChildren(): Child[] {
    if (this.#isShared) this.#children = this.#children.slice();
    this.#isShared = false;
    return this.#children;
  }
}

const sizeOf = (keys: readonly string[]): number => keys.reduce((sum, { length }) => sum + length, 0);

const HEAD_BYTES = 6;

/** The first bytes of a key, padded with zeros, as a number. Keys with different heads sort like those. */
function headOf(key: string): number {
  let head = 0;
  for (let at = 0; at < HEAD_BYTES; at++) head = 256 * head + (at < key.length ? key.charCodeAt(at) : 0);
  // The fraction makes V8 store all arrays of heads alike.
  return head + 0.5;
}
