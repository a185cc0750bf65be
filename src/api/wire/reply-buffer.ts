import { writeText } from '../../base/byte-strings.ts';

const SPACE = 0x20;
const CR = 0x0d;
const LF = 0x0a;
const ZERO = 0x30;

/** Most clients wait for each reply, which is small. A client that pipelines a second reply probably gets more. */
const firstBufferBytes = 64;
const nextBufferBytes = 512;
/** It probably gets as many as last time, so up to this size the buffer grows in one step. */
const expectedBytesMax = 32 * 1024;

/** Nine digits fit in 32 bits, for which division is fast. */
const BILLION = 1e9;

/** The maximum length of a number: 2^53 − 1 has 16 digits. */
export const digitsMax = 16;

const noBytes = Buffer.alloc(0);

/**
 * Encodes replies into one buffer, so that all replies of an event-loop iteration, headers and values, are
 * sent in one write.
 */
export class ReplyBuffer {
  #bytes = noBytes;
  #length = 0;
  #takenBytes = 0;

  /** The number of bytes that wait for `take`. */
  get length(): number {
    return this.#length;
  }

  /** Returns the bytes encoded since the last call, which the caller then owns. */
  take(): Uint8Array {
    const taken = this.#length === this.#bytes.length ? this.#bytes : this.#bytes.subarray(0, this.#length);
    this.#bytes = noBytes;
    this.#takenBytes = this.#length;
    this.#length = 0;
    return taken;
  }

  /** Appends a line, one byte per character. */
  line(text: string): void {
    this.reserve(text.length + 2);
    this.text(text);
    this.lineEnd();
  }

  /** Ensures space for `count` more bytes. The methods below rely on it. */
  protected reserve(count: number): void {
    const needed = this.#length + count;
    if (this.#bytes.length >= needed) return;
    const isFirst = this.#length === 0;
    const expected = isFirst
      ? firstBufferBytes
      : Math.max(nextBufferBytes, Math.min(this.#takenBytes, expectedBytesMax));
    const room = Math.max(needed, this.#length * 2, expected);
    const grown = Buffer.allocUnsafe(room);
    if (!isFirst) grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }

  protected put(bytes: Uint8Array): void {
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** Appends an integer from 0 to 2^53 − 1 in decimal. */
  protected number(number: number): void {
    if (number < BILLION) return this.#digits(number, digitsOf(number));
    this.number(Math.floor(number / BILLION));
    this.#digits(number % BILLION, 9);
  }

  protected text(text: string): void {
    for (let i = 0; i < text.length; i++) this.byte(text.charCodeAt(i));
  }

  protected longText(text: string): void {
    writeText(this.#bytes, this.#length, text);
    this.#length += text.length;
  }

  protected lineEnd(): void {
    this.byte(CR);
    this.byte(LF);
  }

  protected space(): void {
    this.byte(SPACE);
  }

  protected byte(byte: number): void {
    this.#bytes[this.#length++] = byte;
  }

  /** Appends the last `count` digits of a number below a billion. */
  #digits(number: number, count: number): void {
    let rest = number | 0;
    for (let at = this.#length + count - 1; at >= this.#length; at--) {
      const tenth = (rest / 10) | 0;
      this.#bytes[at] = ZERO + rest - tenth * 10;
      rest = tenth;
    }
    this.#length += count;
  }
}

/** The number of digits of a number below a billion. */
function digitsOf(number: number): number {
  let count = 1;
  for (let bound = 10; bound <= number; bound *= 10) count++;
  return count;
}
