/**
 * The containers in which Redis packs small elements into one string. Integers are returned in decimal.
 *
 *     listpack    size (u32), count (u16), elements, 255; each element is followed by its size
 *     ziplist     size (u32), offset of the last element (u32), count (u16), elements, 255; each follows the size of the previous one
 *     zipmap      count (u8), pairs, 255; unused bytes can follow each value
 *     intset      width (u32), count (u32), ascending integers
 */
import { textOfPart } from '../../../base/byte-strings.ts';
import { damaged } from './format.ts';

export type Elements = Generator<string, undefined, undefined>;

export const END = 255;
/** The count of a container that has too many elements for its header. */
export const UNKNOWN_COUNT = 0xffff;
/** In a ziplist or zipmap, this byte announces a size of four bytes. */
const LONG_SIZE = 254;

/** The first byte of a listpack's element. Lower values are integers of 7 bits. */
export const LISTPACK = {
  string6: 0x80,
  int13: 0xc0,
  string12: 0xe0,
  string32: 0xf0,
  int16: 0xf1,
  int32: 0xf3,
  int64: 0xf4,
} as const;

const ZIPLIST_WIDTHS: Readonly<Record<number, number>> = { 0xfe: 1, 0xc0: 2, 0xf0: 3, 0xd0: 4, 0xe0: 8 };
/** The integers from 0 to 12 are stored in the first byte, from this value on. */
const ZIPLIST_ZERO = 0xf1;

const invalid = (): never => damaged('a packed collection is invalid');

/** Reads within the bounds of a container. */
class Cursor {
  at = 0;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Returns the offset of the skipped bytes. */
  skip(count: number): number {
    if ((this.at += count) > this.#bytes.length) invalid();
    return this.at - count;
  }

  byte(): number {
    return this.#bytes[this.at++] ?? invalid();
  }

  unsigned(width: number): number {
    return this.#bytes.readUIntLE(this.skip(width), width);
  }

  integer(width: number): string {
    const at = this.skip(width);
    return String(width === 8 ? this.#bytes.readBigInt64LE(at) : this.#bytes.readIntLE(at, width));
  }

  text(length: number): string {
    return textOfPart(this.#bytes, this.skip(length), this.at);
  }

  size(): number {
    const first = this.byte();
    return first === LONG_SIZE ? this.unsigned(4) : first;
  }

  /** Whether the end marker is next. It must be the last byte. */
  isAtEnd(): boolean {
    return this.#bytes[this.at] === END && (this.at === this.#bytes.length - 1 || invalid());
  }
}

/**
 * The size after a listpack's element has seven bits in each byte. If it fills two or three bytes exactly, Redis 7.2 pads
 * it with a zero, while Redis 8.8 and Valkey 9.1 do not. Neither reads the other form.
 */
export type ListpackForm = 'padded' | 'compact';

/** Whether the forms differ for a string. Its header takes five bytes. */
export const dependsOnForm = ({ length }: string): boolean =>
  length + 5 === 2 ** 14 - 1 || length + 5 === 2 ** 21 - 1;

export function* listpackElements(bytes: Buffer): Elements {
  const cursor = new Cursor(bytes);
  if (cursor.unsigned(4) !== bytes.length) invalid();
  const expected = cursor.unsigned(2);
  let count = 0;
  for (; !cursor.isAtEnd(); count++) {
    const start = cursor.at;
    const element = listpackElement(cursor);
    const size = cursor.at - start;
    // This accepts each `ListpackForm`.
    let stored = cursor.byte();
    while (stored < size) stored = 128 * stored + (cursor.byte() & 127);
    if (stored !== size) invalid();
    yield element;
  }
  if (expected !== count && expected !== UNKNOWN_COUNT) invalid();
}

function listpackElement(cursor: Cursor): string {
  const first = cursor.byte();
  if (first < LISTPACK.string6) return String(first);
  if (first < LISTPACK.int13) return cursor.text(first - LISTPACK.string6);
  if (first < LISTPACK.string12) return String((((first << 8) | cursor.byte()) << 19) >> 19);
  if (first < LISTPACK.string32) return cursor.text(((first - LISTPACK.string12) << 8) | cursor.byte());
  if (first === LISTPACK.string32) return cursor.text(cursor.unsigned(4));
  if (first <= LISTPACK.int32) return cursor.integer(first - LISTPACK.int16 + 2);
  return first === LISTPACK.int64 ? cursor.integer(8) : invalid();
}

export function* ziplistElements(bytes: Buffer): Elements {
  const cursor = new Cursor(bytes);
  if (cursor.unsigned(4) !== bytes.length) invalid();
  cursor.skip(4);
  const expected = cursor.unsigned(2);
  let count = 0;
  for (let previous = cursor.at; !cursor.isAtEnd(); count++) {
    const start = cursor.at;
    if (cursor.size() !== start - previous) invalid();
    previous = start;
    yield ziplistElement(cursor, bytes);
  }
  if (expected !== count && expected !== UNKNOWN_COUNT) invalid();
}

function ziplistElement(cursor: Cursor, bytes: Buffer): string {
  const first = cursor.byte();
  if (first >> 6 === 0) return cursor.text(first);
  if (first >> 6 === 1) return cursor.text(((first & 63) << 8) | cursor.byte());
  if (first >> 6 === 2) return cursor.text(bytes.readUInt32BE(cursor.skip(4)));
  if (first >= ZIPLIST_ZERO && first <= ZIPLIST_ZERO + 12) return String(first - ZIPLIST_ZERO);
  return cursor.integer(ZIPLIST_WIDTHS[first] ?? invalid());
}

export function* zipmapElements(bytes: Buffer): Elements {
  const cursor = new Cursor(bytes);
  cursor.skip(1);
  while (!cursor.isAtEnd()) {
    yield cursor.text(cursor.size());
    const [length, unused] = [cursor.size(), cursor.byte()];
    yield cursor.text(length);
    cursor.skip(unused);
  }
}

export function* intsetElements(bytes: Buffer): Elements {
  const cursor = new Cursor(bytes);
  const [width, count] = [cursor.unsigned(4), cursor.unsigned(4)];
  if (![2, 4, 8].includes(width) || cursor.at + width * count !== bytes.length) invalid();
  while (cursor.at < bytes.length) yield cursor.integer(width);
}

/** The next element, which must exist. */
export const nextOf = (elements: Elements): string => elements.next().value ?? invalid();
