/** Reads the lengths, numbers and strings of RDB data that arrives in chunks. */
import { bytesOf, textOfPart } from '../../../base/byte-strings.ts';
import { limits } from '../../../common/limits.ts';
import { damaged, PREFIX } from './format.ts';

/** A read that yields whenever it needs another chunk. */
export type Reading<T = void> = Generator<undefined, T, undefined>;

/** The limit for a listpack or a similar container. With default settings, Redis keeps them near the size of their largest element. */
const PACKED_BYTES_MAX = 256 * 1024 * 1024;

/** The longest back-reference of LZF takes three bytes and produces 264. */
const LZF_RATIO_MAX = 88;

export interface InputEvents {
  /** Receives all bytes that have been read, in order, by the time that `release` returns. */
  readonly onRead?: (bytes: Buffer) => void;
  /** Called before this many bytes are allocated for decompression. */
  readonly onExpand?: (bytes: number) => void;
  /** Called for a string above the size limit. If it returns, the string is skipped. */
  readonly onOversized: () => void;
}

export class Input {
  readonly #events: InputEvents;
  #buffer: Buffer = Buffer.alloc(0);
  #at = 0;
  /** Chunks are joined only once they complete a read, so that a large string is copied once. */
  #queue: Buffer[] = [];
  #queuedBytes = 0;

  constructor(events: InputEvents) {
    this.#events = events;
  }

  push(chunk: Buffer): void {
    this.#queue.push(chunk);
    this.#queuedBytes += chunk.length;
  }

  /** Drops the bytes that have been read, and returns the others. */
  release(): Buffer {
    this.#events.onRead?.(this.#buffer.subarray(0, this.#at));
    const chunks = this.#lacks(1) ? this.#queue : [this.#buffer.subarray(this.#at), ...this.#queue];
    this.#buffer = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks);
    this.#queue = [];
    this.#at = this.#queuedBytes = 0;
    return this.#buffer;
  }

  *byte(): Reading<number> {
    if (this.#lacks(1)) yield* this.#fill(1);
    return this.#buffer[this.#at++] as number;
  }

  *bytes(count: number): Reading<Buffer> {
    if (this.#lacks(count)) yield* this.#fill(count);
    return this.#buffer.subarray(this.#at, (this.#at += count));
  }

  /** A time in milliseconds, capped like all times in the store. */
  *time(): Reading<number> {
    const bytes = yield* this.bytes(8);
    return Math.min(bytes.readInt32LE(4) * 2 ** 32 + bytes.readUInt32LE(0), Number.MAX_SAFE_INTEGER);
  }

  *length(): Reading<number> {
    return Math.min(Number(yield* this.#lengthAfter(yield* this.byte())), Number.MAX_SAFE_INTEGER);
  }

  /** A length that can use all 64 bits. */
  *uint64(): Reading<bigint> {
    return BigInt(yield* this.#lengthAfter(yield* this.byte()));
  }

  *skipLengths(count: number): Reading {
    for (let left = count; left > 0; left--) yield* this.length();
  }

  /** Returns the empty string in place of an oversized one. */
  *string(): Reading<string> {
    const start = this.#skipShortString();
    if (start >= 0) return textOfPart(this.#buffer, start, this.#at);
    return (yield* this.packed(limits.valueBytesCeiling))?.toString('latin1') ?? '';
  }

  /** A string as bytes, or null if it is oversized. */
  *packed(bytesMax = PACKED_BYTES_MAX): Reading<Buffer | null> {
    const start = this.#skipShortString();
    if (start >= 0) return this.#buffer.subarray(start, this.#at);
    const bytes = yield* this.#stringUpTo(bytesMax);
    if (bytes === null) this.#events.onOversized();
    return bytes;
  }

  *skipString(): Reading {
    yield* this.#stringUpTo(0);
  }

  /** Most strings are below 16 KiB, are not encoded, and have arrived. This passes such a one and returns its offset, or else returns -1. */
  #skipShortString(): number {
    const first = this.#buffer[this.#at] ?? PREFIX.bits32;
    if (first >= PREFIX.bits32) return -1;
    const start = this.#at + (first < PREFIX.bits14 ? 1 : 2);
    const length =
      first < PREFIX.bits14 ? first : ((first - PREFIX.bits14) << 8) | (this.#buffer[start - 1] ?? 0);
    if (start + length > this.#buffer.length) return -1;
    this.#at = start + length;
    return start;
  }

  *#stringUpTo(bytesMax: number): Reading<Buffer | null> {
    const first = yield* this.byte();
    if (first >= PREFIX.int8 && first <= PREFIX.int32) {
      const width = 1 << (first - PREFIX.int8);
      return bytesOf(String((yield* this.bytes(width)).readIntLE(0, width)));
    }
    const isCompressed = first === PREFIX.lzf;
    const stored = isCompressed ? yield* this.length() : Number(yield* this.#lengthAfter(first));
    const length = isCompressed ? yield* this.length() : stored;
    if (length > LZF_RATIO_MAX * stored) damaged('a compressed string has an impossible length');
    if (Math.max(length, stored) > bytesMax) return yield* this.#skip(stored);
    const bytes = yield* this.bytes(stored);
    if (!isCompressed) return bytes;
    this.#events.onExpand?.(length);
    return decompress(bytes, length) ?? damaged('a compressed string is invalid');
  }

  *#lengthAfter(first: number): Reading<number | bigint> {
    if (first < PREFIX.bits14) return first;
    if (first < PREFIX.bits32) return ((first - PREFIX.bits14) << 8) | (yield* this.byte());
    if (first === PREFIX.bits32) return (yield* this.bytes(4)).readUInt32BE();
    return first === PREFIX.bits64
      ? (yield* this.bytes(8)).readBigUInt64BE()
      : damaged('a length is invalid');
  }

  *#skip(count: number): Reading<null> {
    for (let left = count; left > 0;) {
      if (this.#lacks(1)) yield* this.#fill(1);
      const skipped = Math.min(left, this.#buffer.length - this.#at);
      this.#at += skipped;
      left -= skipped;
    }
    return null;
  }

  #lacks(count: number): boolean {
    return this.#at + count > this.#buffer.length;
  }

  *#fill(count: number): Reading {
    while (this.#lacks(count - this.#queuedBytes)) yield;
    this.release();
  }
}

/** Decodes LZF: runs of up to 32 literal bytes, and references to earlier output. Returns null unless that gives `length` bytes. */
function decompress(source: Buffer, length: number): Buffer | null {
  const target = Buffer.allocUnsafe(length);
  let [at, to] = [0, 0];
  while (at < source.length) {
    const control = source[at++] as number;
    const isLiteral = control < 32;
    let count = isLiteral ? control + 1 : (control >> 5) + 2;
    if (control >> 5 === 7) count += source[at++] ?? 0;
    let from = isLiteral ? at : to - ((control & 31) << 8) - (source[at] ?? 0) - 1;
    at += isLiteral ? count : 1;
    if (at > source.length || from < 0 || to + count > length) return null;
    const origin = isLiteral ? source : target;
    while (count-- > 0) target[to++] = origin[from++] as number;
  }
  return to === length ? target : null;
}
