/**
 * The building blocks of Redis requests in the log and of collections in the store. Everything is text with one byte per character,
 * because V8 slices, joins and compares such strings faster than buffers.
 */
import { bytesOf, textOf, writeText } from '../../base/byte-strings.ts';

/** An integer from 0 to 2^53 − 1, seven bits per byte, lowest first. The high bit means that more follow. */
export const encodeNumber = (value: number): string =>
  value < 128
    ? String.fromCharCode(value)
    : String.fromCharCode(128 + (value % 128)) + encodeNumber(Math.floor(value / 128));

/** A length and the text. */
export const encodeText = (text: string): string => encodeNumber(text.length) + text;

/** V8 copies a shorter part of a string instead of referring to it. */
export const SLICE_BYTES_MIN = 13;

/** A slice keeps the whole of its string in memory, and this copy does not. */
export const copyText = (text: string): string => textOf(bytesOf(text));

/** Below this length, a loop copies text faster than a call into Node.js does. */
const LOOP_CHARS_MAX = 24;
const NUMBER_BYTES_MAX = 8;
export const SIZE_BYTES = 4;
const sharedBytes = /* @__PURE__ */ Buffer.allocUnsafeSlow(16 * 1024);

/** Writes text without its length. The bytes must have space for it. */
export function writeChars(bytes: Buffer, at: number, text: string): void {
  const { length } = text;
  if (length >= LOOP_CHARS_MAX) writeText(bytes, at, text);
  else for (let i = 0; i < length; i++) bytes[at + i] = text.charCodeAt(i);
}

/** Copies the bytes from `start` up to `end`. It can overwrite some bytes after them in the target, because that spares creating a view. */
export function copyBytes(
  source: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
  at: number,
): void {
  const length = end - start;
  if (start === 0 && source.length <= Math.min(target.length - at, 2 * length + 512)) target.set(source, at);
  else if (length < LOOP_CHARS_MAX)
    for (let i = 0; i < length; i++) target[at + i] = source[start + i] as number;
  else target.set(new Uint8Array(source.buffer, source.byteOffset + start, length), at);
}

/** Encodes like `encodeNumber` and `encodeText`, into bytes that grow as needed. */
export class Writer {
  #bytes: Buffer;
  #at: number;

  /** Leaves the first `skipped` bytes for the caller to fill. All writers without their own `bytes` share some, so use one at a time. */
  constructor(skipped = 0, bytes = sharedBytes) {
    this.#bytes = bytes;
    this.#at = skipped;
  }

  /** In shared bytes, the result is valid until the next writer is used. */
  written(): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset, this.#at);
  }

  /** Writes what `write` does with the item, after its size as a little-endian u32. */
  sized<T>(write: (writer: Writer, item: T) => void, item: T): void {
    this.#reserve(SIZE_BYTES);
    const start = (this.#at += SIZE_BYTES);
    write(this, item);
    this.#bytes.writeUInt32LE(this.#at - start, start - SIZE_BYTES);
  }

  /** Like `written`, but the result stays valid. */
  copy(): Buffer {
    const copy = Buffer.allocUnsafe(this.#at);
    copy.set(this.written());
    return copy;
  }

  number(value: number): void {
    this.#reserve(NUMBER_BYTES_MAX);
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.#bytes[this.#at++] = 128 + (rest % 128);
    this.#bytes[this.#at++] = rest;
  }

  text(text: string): void {
    this.number(text.length);
    this.chars(text);
  }

  /** Writes text without its length. */
  chars(text: string): this {
    this.#reserve(text.length);
    writeChars(this.#bytes, this.#at, text);
    this.#at += text.length;
    return this;
  }

  /** Copies the bytes from `start` up to `end`. */
  bytes(source: Uint8Array, start: number, end: number): void {
    this.#reserve(end - start);
    copyBytes(source, start, end, this.#bytes, this.#at);
    this.#at += end - start;
  }

  #reserve(length: number): void {
    if (this.#at + length <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafeSlow(2 * this.#at + length);
    this.#bytes.copy(larger, 0, 0, this.#at);
    this.#bytes = larger;
  }
}

/** Thrown for text that the encoders cannot have produced. */
export class Malformed extends Error {}

export class Reader {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#text.length;
  }

  number(): number {
    let value = 0;
    for (let scale = 1; this.#at < this.#text.length; scale *= 128) {
      const byte = this.#text.charCodeAt(this.#at++);
      value += (byte & 127) * scale;
      if (!(value <= Number.MAX_SAFE_INTEGER)) break;
      if (byte < 128) return value;
    }
    throw new Malformed();
  }

  text(): string {
    const length = this.number();
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#text.length) throw new Malformed();
    return this.#text.slice(start, this.#at);
  }

  /** Reads text without a length, up to the end. */
  rest(): string {
    const start = this.#at;
    this.#at = this.#text.length;
    return this.#text.slice(start);
  }

  /** Reads a count and that many items. */
  list<T>(item: (reader: Reader) => T): T[] {
    const items: T[] = [];
    for (let left = this.number(); left > 0; left--) items.push(item(this));
    return items;
  }
}

/** Four bytes that sort like the unsigned number. */
export const sortable32 = (value: number): string =>
  String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255);

export const parseSortable32 = (text: string, at = 0): number =>
  text.charCodeAt(at) * 0x100_0000 +
  ((text.charCodeAt(at + 1) << 16) | (text.charCodeAt(at + 2) << 8) | text.charCodeAt(at + 3));

/** FNV-1a with a final mix. Stored collections are ordered by it, so it must never change. */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}
