import { copyBytes, Malformed, writeChars, type Writer } from '../../api/redis/encoding.ts';
import { textOfPart } from '../../base/byte-strings.ts';
import type { ByteReader } from './byte-reader.ts';
import { allocateLasting, allocateTransient, recycle, REUSED_BYTES_MAX } from './leaf-memory.ts';
import type { Lender, Undo } from './undo.ts';

const NO_BYTES = /* @__PURE__ */ Buffer.alloc(0);
/** Receives a result that is not needed, so that V8 does not omit its computation. */
const SINK = /* @__PURE__ */ new Uint8Array(1);

/** A value above this size stays a string, because splits and copies of its leaf would copy it several times. */
const VALUE_BYTES_MAX = 4 * 1024;

/** The usual size of a leaf when it is split. */
const FULL_BYTES = 4_608;

/** A leaf that has outgrown its memory gets space to grow this many times more, because it probably will. */
const GROWTH_STEPS = 8;

/** The approximate memory of a leaf's objects, and of one offset. */
const OVERHEAD_BYTES = { leaf: 640, entry: 12 } as const;

/**
 * A leaf of a tree, which is searched and edited in its encoded form (`node.ts`). A decoded leaf shares its memory with the storage,
 * and copies it before its first change.
 */
export class Leaf {
  readonly isLeaf = true;
  /** 0 for an inline root. */
  page = 0;
  /** Null unless the page cache has this node. Every change must first call its `record` or `restore`. */
  cached: Lender | null = null;
  length = 0;
  /** The size of the keys and values. */
  ownBytes = 0;
  #bytes: Uint8Array = NO_BYTES;
  /** `shared` bytes belong to the storage, and must not be changed. See `leaf-memory.ts` for the other kinds. */
  #memory: 'shared' | 'transient' | 'lasting' = 'shared';
  /** The offset of each entry, and then that of their end. Further items are unused. */
  #starts: number[];
  /** For each entry, its value if that is large, and otherwise ''. The memory has an empty value in its place. Null if there is none. */
  #large: readonly string[] | null = null;

  constructor(starts = newStarts(0)) {
    this.#starts = starts;
  }

  /** Reads the number of entries and the entries. The leaf refers to the reader's bytes until it changes, or until `unshare`. */
  static decode(reader: ByteReader, page: number): Leaf {
    const length = reader.number();
    const first = reader.at;
    if (2 * length > reader.bytes.length - first) throw new Malformed();
    const starts = newStarts(length);
    let ownBytes = 0;
    let shortestBytes = 0;
    let hasLarge = false;
    for (let at = 0; at < length; at++) {
      starts[at] = reader.at;
      const keyBytes = reader.skipText();
      const valueBytes = reader.skipText();
      ownBytes += keyBytes + valueBytes;
      hasLarge ||= valueBytes > VALUE_BYTES_MAX;
      shortestBytes += sizeOfText(keyBytes) + sizeOfText(valueBytes);
    }
    starts[length] = reader.at;
    const leaf = new Leaf(starts);
    leaf.page = page;
    if (reader.at - first === shortestBytes && !hasLarge) {
      leaf.#bytes = reader.bytes;
      leaf.length = length;
      leaf.ownBytes = ownBytes;
    } else {
      // This also rewrites lengths with needless bytes, which a backup can contain. All other methods rely on the shortest form.
      reader.at = first;
      starts[0] = 0;
      while (leaf.length < length) leaf.insert(leaf.length, reader.text(), reader.text());
    }
    return leaf;
  }

  /** True if it may refer to strings of a request, which can be slices of much larger ones. */
  get holdsStrings(): boolean {
    return this.#large !== null;
  }

  /** The approximate memory that the leaf takes, unless it `holdsStrings`. */
  get memoryBytes(): number {
    return OVERHEAD_BYTES.leaf + OVERHEAD_BYTES.entry * this.length + this.#bytes.length;
  }

  /** Whether `recycle` has any effect. */
  get isReusable(): boolean {
    return this.#memory === 'lasting' && this.#bytes.length <= REUSED_BYTES_MAX;
  }

  encode(writer: Writer): void {
    writer.number(this.length);
    if (this.#large === null) return writer.bytes(this.#bytes, this.#startOf(0), this.#startOf(this.length));
    for (let at = 0; at < this.length; at++) {
      writer.text(this.keyAt(at));
      writer.text(this.valueAt(at));
    }
  }

  keyAt(at: number): string {
    return textAt(this.#bytes, this.#entryAt(at));
  }

  valueAt(at: number): string {
    const bytes = this.#bytes;
    const start = this.#entryAt(at);
    return this.#largeAt(at) || textAt(bytes, start + sizeOfText(lengthAt(bytes, start)));
  }

  keyBytesAt(at: number): number {
    return lengthAt(this.#bytes, this.#entryAt(at));
  }

  hasKeyAt(at: number, key: string): boolean {
    const bytes = this.#bytes;
    if (at >= this.length) return false;
    const start = this.#startOf(at);
    return lengthAt(bytes, start) === key.length && compare(bytes, start, key) === 0;
  }

  /** The position of a key in a leaf that is not sorted, or -1. */
  indexOf(key: string): number {
    for (let at = 0; at < this.length; at++) if (this.hasKeyAt(at, key)) return at;
    return -1;
  }

  /** The position of the first entry whose key is at least this one. */
  search(key: string): number {
    const bytes = this.#bytes;
    const starts = this.#starts;
    // The processor loads these bytes into its cache in parallel, whereas the search would wait for one after the other.
    let touched = 0;
    for (let at = 0; at < this.length; at += 2) touched |= bytes[starts[at] as number] as number;
    SINK[0] = touched;
    let low = 0;
    for (let high = this.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (compare(bytes, starts[middle] as number, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Visits the entries from `from` up to `to`. Stops and returns false if `visit` does. Its arguments are slices of one string. */
  scan(
    from: number,
    to: number,
    isReverse: boolean,
    visit: (key: string, value: string) => unknown,
  ): boolean {
    const bytes = this.#bytes;
    const starts = this.#starts;
    const first = starts[from] as number;
    const text = textOfPart(bytes, first, starts[to] as number);
    for (let done = 0; done < to - from; done++) {
      const at = isReverse ? to - 1 - done : from + done;
      const start = starts[at] as number;
      const keyBytes = lengthAt(bytes, start);
      const keyEnd = start + sizeOfText(keyBytes);
      const valueBytes = lengthAt(bytes, keyEnd);
      const end = keyEnd + sizeOfText(valueBytes);
      const key = text.slice(keyEnd - keyBytes - first, keyEnd - first);
      const value = valueBytes === 0 ? this.#largeAt(at) : text.slice(end - valueBytes - first, end - first);
      if (visit(key, value) === false) return false;
    }
    return true;
  }

  insert(position: number, key: string, value: string): void {
    const at = Math.min(position, this.length);
    if (!(at >= 0)) throw new Malformed();
    const isLarge = value.length > VALUE_BYTES_MAX;
    if (this.#recordsUndo(isLarge || key.length > REUSED_BYTES_MAX))
      this.cached?.record(new EntryUndo(at, null, null));
    if (isLarge || this.#large !== null) this.#large = this.#allLarge.toSpliced(at, 0, isLarge ? value : '');
    const small = isLarge ? '' : value;
    this.#resize(at, 0, 1, sizeOfText(key.length) + sizeOfText(small.length));
    writeText(this.#bytes, writeText(this.#bytes, this.#startOf(at), key), small);
    this.ownBytes += key.length + value.length;
  }

  /** Replaces a value. A caller that has the old one can pass it, so that it is not read again. */
  replace(at: number, value: string, old?: string): void {
    const keyBytes = this.keyBytesAt(at);
    const isLarge = value.length > VALUE_BYTES_MAX;
    if (this.#recordsUndo(isLarge)) this.cached?.record(new EntryUndo(at, null, old ?? this.valueAt(at)));
    this.ownBytes += keyBytes + value.length - this.#ownBytesAt(at);
    if (isLarge || this.#large !== null) this.#large = this.#allLarge.with(at, isLarge ? value : '');
    const small = isLarge ? '' : value;
    this.#resize(at, 1, 1, sizeOfText(keyBytes) + sizeOfText(small.length));
    writeText(this.#bytes, this.#startOf(at) + sizeOfText(keyBytes), small);
  }

  /** Removes entries. A caller that has the key and value of the only one can pass them. */
  remove(at: number, count: number, key?: string, value?: string): void {
    if (!(at >= 0 && at + count <= this.length)) throw new Malformed();
    if (this.#recordsUndo(count !== 1))
      this.cached?.record(new EntryUndo(at, key ?? this.keyAt(at), value ?? this.valueAt(at)));
    for (let each = at; each < at + count; each++) this.ownBytes -= this.#ownBytesAt(each);
    this.#resize(at, count, 0, 0);
    this.#large &&= this.#large.toSpliced(at, count);
  }

  /** Removes the entries from `from` up to `to` that `isRemoved` selects. */
  removeWhere(from: number, to: number, isRemoved: (key: string, value: string) => boolean): void {
    const verdicts: boolean[] = [];
    this.scan(from, to, false, (key, value) => verdicts.push(isRemoved(key, value)));
    for (let end = to; end > from; end--) {
      let start = end;
      while (start > from && verdicts[start - 1 - from] === true) start--;
      if (start < end) this.remove(start, end - start);
      end = start;
    }
  }

  /** Moves the entries from this position on to a new leaf. */
  splitOff(at: number): Leaf {
    this.cached?.restore();
    const right = new Leaf(newStarts(this.length - at));
    right.#moveTo(this.#startOf(this.length) - this.#startOf(at), true);
    right.#append(this, at);
    this.length = at;
    this.#large &&= orNull(this.#large.slice(0, at));
    this.ownBytes -= right.ownBytes;
    if (this.#bytes.length > REUSED_BYTES_MAX) this.#moveTo(this.#encodedBytes, true);
    return right;
  }

  /** Returns a leaf with this one's page number, and the entries of both. */
  joined(right: Leaf): Leaf {
    const joined = new Leaf(newStarts(this.length + right.length));
    joined.page = this.page;
    joined.#moveTo(this.#encodedBytes + right.#encodedBytes, true);
    joined.#append(this, 0);
    joined.#append(right, 0);
    return joined;
  }

  /** Returns a leaf with the same entries. Changes of either do not affect the other. */
  copy(): Leaf {
    const copy = new Leaf(this.#starts.slice(0, this.length + 1));
    copy.page = this.page;
    copy.length = this.length;
    copy.ownBytes = this.ownBytes;
    copy.#bytes = this.#bytes;
    copy.#large = this.#large;
    copy.#moveTo(this.#encodedBytes, true);
    return copy;
  }

  /** Moves the leaf to memory that can be held for long, unless it has such memory. */
  makeLasting(): void {
    if (this.#memory !== 'lasting') this.#moveTo(this.#encodedBytes, true);
  }

  /** Makes the leaf independent of the bytes that it was decoded from. */
  unshare(): void {
    if (this.#memory === 'shared' && this.length > 0) this.#moveTo(this.#encodedBytes, false);
  }

  /** Lets other leaves use the memory. This leaf must not be used afterwards. */
  recycle(): void {
    if (this.#memory === 'lasting') recycle(this.#bytes as Buffer);
    this.#bytes = NO_BYTES;
    this.#memory = 'shared';
  }

  get #encodedBytes(): number {
    return this.#startOf(this.length) - this.#startOf(0);
  }

  #startOf(at: number): number {
    return this.#starts[at] as number;
  }

  /** Like `#startOf`, for an entry that exists unless the counts in the branches are wrong. */
  #entryAt(at: number): number {
    if (!(at >= 0 && at < this.length)) throw new Malformed();
    return this.#startOf(at);
  }

  #largeAt(at: number): string {
    return this.#large === null ? '' : (this.#large[at] as string);
  }

  /** `#large`, even if there is no large value. */
  get #allLarge(): readonly string[] {
    return this.#large ?? new Array<string>(this.length).fill('');
  }

  #ownBytesAt(at: number): number {
    const bytes = this.#bytes;
    const start = this.#startOf(at);
    const keyBytes = lengthAt(bytes, start);
    return keyBytes + lengthAt(bytes, start + sizeOfText(keyBytes)) + this.#largeAt(at).length;
  }

  /** Returns true if an edit needs an undo record. Before a large edit, the cache gets a copy of the leaf instead. */
  #recordsUndo(isLarge: boolean): boolean {
    if (this.cached !== null && (isLarge || this.#large !== null || !this.isReusable)) this.cached.restore();
    return this.cached !== null;
  }

  /** Replaces entries with the space for no or one new entry. If it replaces one with one, the first bytes of the entry stay. */
  #resize(at: number, removed: number, added: 0 | 1, addedBytes: number): void {
    const growth = addedBytes - (this.#startOf(at + removed) - this.#startOf(at));
    const neededBytes = this.#encodedBytes + Math.max(0, growth);
    if (this.#memory === 'shared') this.#moveTo(neededBytes, this.page !== 0);
    else if (neededBytes > this.#bytes.length) {
      const expectedBytes = Math.min(neededBytes + GROWTH_STEPS * growth, FULL_BYTES);
      this.#moveTo(Math.max(neededBytes, expectedBytes), this.page !== 0);
    }
    const shift = added - removed;
    if (growth === 0 && shift === 0) return;
    const starts = this.#starts;
    const { length } = this;
    const rest = starts[at + removed] as number;
    if (at + removed < length) this.#bytes.copyWithin(rest + growth, rest, starts[length]);
    if (shift > 0)
      for (let each = length; each >= at; each--) starts[each + 1] = (starts[each] as number) + growth;
    else
      for (let each = at + removed; each <= length; each++)
        starts[each + shift] = (starts[each] as number) + growth;
    this.length += shift;
  }

  /** Copies the entries to the start of new memory of at least this size. */
  #moveTo(bytes: number, mustLast: boolean): void {
    const isLasting = mustLast || bytes > REUSED_BYTES_MAX;
    const target = isLasting ? allocateLasting(bytes) : allocateTransient(bytes);
    const starts = this.#starts;
    const first = this.#startOf(0);
    copyBytes(this.#bytes, first, this.#startOf(this.length), target, 0);
    if (first > 0) for (let at = 0; at <= this.length; at++) starts[at] = (starts[at] as number) - first;
    this.recycle();
    this.#bytes = target;
    this.#memory = isLasting ? 'lasting' : 'transient';
  }

  /** Adds the entries of another leaf from a position on. The memory must have space for them. */
  #append(source: Leaf, from: number): void {
    const end = this.#startOf(this.length);
    const first = source.#startOf(from);
    if (this.#large !== null || source.#large !== null)
      this.#large = orNull(this.#allLarge.concat(source.#allLarge.slice(from)));
    copyBytes(source.#bytes, first, source.#startOf(source.length), this.#bytes, end);
    for (let at = from; at < source.length; at++) {
      this.#starts[++this.length] = end + source.#startOf(at + 1) - first;
      this.ownBytes += source.#ownBytesAt(at);
    }
  }
}

/** Undoes the removal of an entry if it has a key and a value, the replacement of a value if it has only that, and otherwise an insertion. */
class EntryUndo implements Undo {
  previous: Undo | null = null;
  readonly #at: number;
  readonly #key: string | null;
  readonly #value: string | null;

  constructor(at: number, key: string | null, value: string | null) {
    this.#at = at;
    this.#key = key;
    this.#value = value;
  }

  applyTo(leaf: Leaf): void {
    if (this.#value === null) leaf.remove(this.#at, 1);
    else if (this.#key === null) leaf.replace(this.#at, this.#value);
    else leaf.insert(this.#at, this.#key, this.#value);
  }
}

/** V8 has several representations of arrays, and code that writes to more than one is several times slower, so all offsets start here. */
function newStarts(entries: number): number[] {
  const starts = new Array<number>(entries + 1);
  starts[0] = 0;
  return starts;
}

const orNull = (large: readonly string[]): readonly string[] | null => (large.some(Boolean) ? large : null);

/** The size of a text together with its length. */
const sizeOfText = (length: number): number =>
  length + (length < 128 ? 1 : Math.ceil((32 - Math.clz32(length)) / 7));

/** The length of the text at an offset. */
function lengthAt(bytes: Uint8Array, start: number): number {
  const first = bytes[start] as number;
  return first < 128 ? first : longLengthAt(bytes, start);
}

function longLengthAt(bytes: Uint8Array, start: number): number {
  let length = 0;
  for (let at = start, shift = 0; ; shift += 7) {
    const byte = bytes[at++] as number;
    length |= (byte & 127) << shift;
    if (byte < 128) return length;
  }
}

function textAt(bytes: Uint8Array, start: number): string {
  const length = lengthAt(bytes, start);
  if (length === 8) return eightCharsAt(bytes, start + 1);
  const end = start + sizeOfText(length);
  return length === 0 ? '' : textOfPart(bytes, end - length, end);
}

/** Every score has this size, at which a call into Node.js costs several times as much. */
const eightCharsAt = (bytes: Uint8Array, at: number): string =>
  String.fromCharCode(
    bytes[at] as number,
    bytes[at + 1] as number,
    bytes[at + 2] as number,
    bytes[at + 3] as number,
    bytes[at + 4] as number,
    bytes[at + 5] as number,
    bytes[at + 6] as number,
    bytes[at + 7] as number,
  );

/** Negative if the text at an offset sorts before the key, and 0 if they are equal. */
function compare(bytes: Uint8Array, start: number, key: string): number {
  const length = lengthAt(bytes, start);
  if (Math.min(length, key.length) > LOOP_CHARS_MAX) return compareLong(textAt(bytes, start), key);
  const first = start + sizeOfText(length) - length;
  for (let at = 0, common = Math.min(length, key.length); at < common; at++) {
    const difference = (bytes[first + at] as number) - key.charCodeAt(at);
    if (difference !== 0) return difference;
  }
  return length - key.length;
}

/** Beyond this length, V8 compares keys with a common prefix faster than a loop does. */
const LOOP_CHARS_MAX = 256;

const compareLong = (text: string, key: string): number => (text < key ? -1 : Number(text !== key));

/** Returns the offset after the text. */
function writeText(bytes: Uint8Array, start: number, text: string): number {
  let at = start;
  let rest = text.length;
  for (; rest >= 128; rest >>>= 7) bytes[at++] = 128 | (rest & 127);
  bytes[at++] = rest;
  // Only shared memory can be another kind of view.
  writeChars(bytes as Buffer, at, text);
  return at + text.length;
}
