import { Malformed, type Writer } from '../../api/redis/encoding.ts';
import { textOf } from '../../base/byte-strings.ts';
import type { ByteReader } from './byte-reader.ts';
import type { Lender, Undo } from './undo.ts';

/** A branch's entry for a subtree. */
export interface Child {
  readonly page: number;
  readonly count: number;
  /** The total size of the keys and values in the leaves. NaN if release 3 wrote the entry, so every sum that includes it is NaN too. */
  readonly bytes: number;
}

const isEncodable = (value: number): boolean => value >= 0 && value <= Number.MAX_SAFE_INTEGER;

/** Damaged counts can lead to numbers that have no encoding. A cached branch must not differ from the stored one even then. */
function checked(value: number): number {
  if (!isEncodable(value)) throw new Malformed();
  return value;
}

const sizeOrNaN = (bytes: number): number => (bytes >= 0 && isEncodable(bytes + 1) ? bytes : NaN);

/** The approximate memory of a branch's objects, and of one entry besides its key. */
const OVERHEAD_BYTES = { branch: 384, entry: 96 } as const;

/** The numbers of a `Child`. */
const FIELDS = 3;

/** A decoded branch of a tree. */
export class Branch {
  readonly isLeaf = false;
  /** 0 for an inline root. */
  page = 0;
  /** Null unless the page cache has this node. Every change must first call its `record` or `restore`. */
  cached: Lender | null = null;
  length = 0;
  /** The size of the keys. */
  ownBytes = 0;
  /** Copies of the branch share this array and the next. */
  #keys: readonly string[];
  /** The `headOf` each key. A search compares these first, because each string is a miss in the processor's cache. */
  #heads: readonly number[];
  /** The page, count and bytes of each child. */
  readonly #numbers: number[];
  /** The sum of the counts, or Infinity if damage has ever made it inexact. It lets a search by index start at the nearer end. */
  #total = 0;

  constructor(
    keys: readonly string[] = [],
    numbers: number[] = [],
    ownBytes = sizeOf(keys),
    heads: readonly number[] = keys.map(headOf),
  ) {
    this.#keys = keys;
    this.#heads = heads;
    this.#numbers = numbers;
    this.length = keys.length;
    this.ownBytes = ownBytes;
    for (let at = 0; at < this.length; at++) this.#addToTotal(this.countAt(at));
  }

  /** Reads the number of entries and the entries. */
  static decode(reader: ByteReader, page: number, hasSizes: boolean): Branch {
    const text = textOf(reader.bytes);
    const keys: string[] = [];
    const numbers: number[] = [];
    for (let left = reader.number(); left > 0; left--) {
      const keyBytes = reader.skipText();
      keys.push(text.slice(reader.at - keyBytes, reader.at));
      numbers.push(reader.number(), reader.number(), hasSizes ? sizeOrNaN(reader.number() - 1) : NaN);
    }
    const branch = new Branch(keys, numbers);
    branch.page = page;
    return branch;
  }

  get children(): Child[] {
    return this.#keys.map((_, at) => this.childAt(at));
  }

  /** The approximate memory that the branch takes. */
  get memoryBytes(): number {
    return OVERHEAD_BYTES.branch + OVERHEAD_BYTES.entry * this.length + 2 * this.ownBytes;
  }

  encode(writer: Writer): void {
    writer.number(this.length);
    for (let at = 0; at < this.length; at++) {
      const bytes = this.bytesAt(at);
      writer.text(this.keyAt(at));
      writer.number(this.pageAt(at));
      writer.number(this.countAt(at));
      writer.number(bytes >= 0 ? bytes + 1 : 0);
    }
  }

  keyAt(at: number): string {
    return this.#keys[at] as string;
  }

  childAt(at: number): Child {
    return { page: this.pageAt(at), count: this.countAt(at), bytes: this.bytesAt(at) };
  }

  pageAt(at: number): number {
    const page = this.#numbers[FIELDS * at];
    // Only a damaged branch is empty.
    if (page === undefined) throw new TypeError('a branch has no child at this position');
    return page;
  }

  countAt(at: number): number {
    return this.#numbers[FIELDS * at + 1] as number;
  }

  bytesAt(at: number): number {
    return this.#numbers[FIELDS * at + 2] as number;
  }

  /** The position of the child to which a key belongs. */
  search(key: string): number {
    const head = headOf(key);
    const heads = this.#heads;
    let low = 1;
    for (let high = heads.length; low < high;) {
      const middle = (low + high) >>> 1;
      const other = heads[middle] as number;
      if (other === head ? this.keyAt(middle) <= key : other < head) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The position of the child that has the entry with this index, or of the last child. */
  searchIndex(index: number): number {
    const last = this.length - 1;
    let at = 0;
    if (2 * index <= this.#total || last < 0)
      for (let left = index; at < last && left >= this.countAt(at); at++) left -= this.countAt(at);
    else {
      at = last;
      for (let before = this.#total - this.countAt(at); index < before;) before -= this.countAt(--at);
    }
    return at;
  }

  /** The number of entries below the children before this position. */
  countBefore(position: number): number {
    let count = 0;
    if (2 * position <= this.length || this.#total === Infinity) {
      for (let at = 0; at < position; at++) count += this.countAt(at);
      return count;
    }
    for (let at = position; at < this.length; at++) count += this.countAt(at);
    return this.#total - count;
  }

  setChild(at: number, page: number, count: number, bytes: number): void {
    const numbers = this.#numbers;
    const oldPage = this.pageAt(at);
    if (page === oldPage && count === this.countAt(at) && bytes === this.bytesAt(at)) return;
    this.cached?.record(new ChildUndo(at, oldPage, this.countAt(at), this.bytesAt(at)));
    numbers[FIELDS * at] = checked(page);
    this.#addToTotal(checked(count) - this.countAt(at));
    numbers[FIELDS * at + 1] = count;
    numbers[FIELDS * at + 2] = sizeOrNaN(bytes);
  }

  insert(at: number, key: string, { page, count, bytes }: Child): void {
    this.cached?.restore();
    this.#numbers.splice(FIELDS * at, 0, checked(page), checked(count), sizeOrNaN(bytes));
    this.#keys = this.#keys.toSpliced(at, 0, key);
    this.#heads = this.#heads.toSpliced(at, 0, headOf(key));
    this.#addToTotal(count);
    this.length++;
    this.ownBytes += key.length;
  }

  remove(at: number): void {
    this.cached?.restore();
    this.ownBytes -= this.keyAt(at).length;
    this.#keys = this.#keys.toSpliced(at, 1);
    this.#heads = this.#heads.toSpliced(at, 1);
    this.#addToTotal(-this.countAt(at));
    this.#numbers.splice(FIELDS * at, FIELDS);
    this.length--;
  }

  /** Moves the entries from this position on to a new branch. */
  splitOff(at: number): Branch {
    this.cached?.restore();
    const right = new Branch(this.#keys.slice(at), this.#numbers.splice(FIELDS * at));
    this.#keys = this.#keys.slice(0, at);
    this.#heads = this.#heads.slice(0, at);
    if (this.#total !== Infinity) this.#total -= right.#total;
    this.length -= right.length;
    this.ownBytes -= right.ownBytes;
    return right;
  }

  /** Returns a branch with this one's page number, and the entries of both. `bound` is the key of `right` in their parent. */
  joined(right: Branch, bound: string): Branch {
    if (right.length === 0) throw new Malformed();
    const keys = this.#keys.concat(bound, right.#keys.slice(1));
    const joined = new Branch(keys, this.#numbers.concat(right.#numbers));
    joined.page = this.page;
    return joined;
  }

  /** Returns a branch with the same entries. Changes of either do not affect the other. */
  copy(): Branch {
    const copy = new Branch(this.#keys, this.#numbers.slice(), this.ownBytes, this.#heads);
    copy.page = this.page;
    return copy;
  }

  #addToTotal(count: number): void {
    this.#total += count;
    if (this.#total > Number.MAX_SAFE_INTEGER) this.#total = Infinity;
  }
}

class ChildUndo implements Undo {
  previous: Undo | null = null;
  readonly #at: number;
  readonly #page: number;
  readonly #count: number;
  readonly #bytes: number;

  constructor(at: number, page: number, count: number, bytes: number) {
    this.#at = at;
    this.#page = page;
    this.#count = count;
    this.#bytes = bytes;
  }

  applyTo(branch: Branch): void {
    branch.setChild(this.#at, this.#page, this.#count, this.#bytes);
  }
}

const sizeOf = (keys: readonly string[]): number => keys.reduce((sum, { length }) => sum + length, 0);

const HEAD_BYTES = 6;

/** The first bytes of a key, padded with zeros, as a number. Keys with different heads sort like those. */
function headOf(key: string): number {
  let head = 0;
  if (key.length >= HEAD_BYTES) {
    const high = (key.charCodeAt(0) << 16) | (key.charCodeAt(1) << 8) | key.charCodeAt(2);
    head = high * 0x100_0000 + ((key.charCodeAt(3) << 16) | (key.charCodeAt(4) << 8) | key.charCodeAt(5));
  } else
    for (let at = 0; at < HEAD_BYTES; at++) head = 256 * head + (at < key.length ? key.charCodeAt(at) : 0);
  // The fraction makes V8 store all arrays of heads alike.
  return head + 0.5;
}
