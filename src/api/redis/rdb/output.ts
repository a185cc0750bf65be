/** Writes the lengths, numbers, strings and listpacks of RDB data. */
import { writeChars } from '../encoding.ts';
import { PREFIX } from './format.ts';
import { dependsOnForm, END, LISTPACK, UNKNOWN_COUNT, type ListpackForm } from './packed.ts';

const INITIAL_BYTES = 256;
const NO_BYTES = /* @__PURE__ */ Buffer.alloc(0);
const PROGRESS_BYTES = 64 * 1024;

/** Called regularly with the size that the output is about to have. It can throw to limit that. */
export type OnProgress = (bytes: number) => void;

export class Output {
  size = 0;
  listpackForm: ListpackForm = 'padded';
  #buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  readonly #onProgress: OnProgress | undefined;
  #reportedBytes = 0;

  constructor(onProgress?: OnProgress) {
    this.#onProgress = onProgress;
  }

  /** Returns what has been written, and starts again. */
  take(): Buffer {
    const bytes = this.#buffer.subarray(0, this.size);
    this.#buffer = NO_BYTES;
    this.size = this.#reportedBytes = 0;
    return bytes;
  }

  byte(value: number): this {
    this.#reserve(1)[this.size++] = value;
    return this;
  }

  /** A byte string without its length. */
  raw(text: string): this {
    writeChars(this.#reserve(text.length), this.size, text);
    this.size += text.length;
    return this;
  }

  /** Like `raw`. */
  bytes(bytes: Uint8Array): this {
    this.#reserve(bytes.length).set(bytes, this.size);
    this.size += bytes.length;
    return this;
  }

  integer(value: number, width: number): this {
    this.size = this.#reserve(width).writeIntLE(value, this.size, width);
    return this;
  }

  int64(value: bigint): this {
    this.size = this.#reserve(8).writeBigInt64LE(value, this.size);
    return this;
  }

  bigEndian(value: bigint): this {
    this.size = this.#reserve(8).writeBigUInt64BE(value, this.size);
    return this;
  }

  double(value: number): this {
    this.size = this.#reserve(8).writeDoubleLE(value, this.size);
    return this;
  }

  length(value: number | bigint): this {
    const number = Number(value);
    if (number < 64) return this.byte(number);
    if (number < 16_384) return this.byte(PREFIX.bits14 | (number >> 8)).byte(number);
    if (number > 0xffff_ffff) return this.byte(PREFIX.bits64).bigEndian(BigInt(value));
    this.size = this.byte(PREFIX.bits32).#reserve(4).writeUInt32BE(number, this.size);
    return this;
  }

  string(text: string): this {
    return this.length(text.length).raw(text);
  }

  /** A listpack, as a string. */
  listpack(elements: readonly (string | number | bigint)[]): this {
    const body = new Output();
    for (const element of elements) body.#element(element, this.listpackForm);
    const count = Math.min(elements.length, UNKNOWN_COUNT);
    const bytes = body.byte(END).take();
    this.length(6 + bytes.length)
      .integer(6 + bytes.length, 4)
      .byte(count)
      .byte(count >> 8);
    this.size += bytes.copy(this.#reserve(bytes.length), this.size);
    return this;
  }

  #element(element: string | number | bigint, form: ListpackForm): void {
    const start = this.size;
    if (typeof element === 'string') this.#stringElement(element);
    else if (element >= 0 && element < LISTPACK.string6) this.byte(Number(element));
    else if (element >= -0x8000 && element < 0x8000) this.byte(LISTPACK.int16).integer(Number(element), 2);
    else this.byte(LISTPACK.int64).int64(BigInt(element));
    const size = this.size - start;
    let shift = 7 * Math.floor((31 - Math.clz32(size)) / 7);
    if (form === 'padded' && typeof element === 'string' && dependsOnForm(element)) shift += 7;
    this.byte(size >> shift);
    while ((shift -= 7) >= 0) this.byte(128 | (size >> shift));
  }

  #stringElement(text: string): void {
    const { length } = text;
    if (length < 64) this.byte(LISTPACK.string6 | length);
    else if (length < 4_096) this.byte(LISTPACK.string12 | (length >> 8)).byte(length);
    else this.byte(LISTPACK.string32).integer(length, 4);
    this.raw(text);
  }

  #reserve(count: number): Buffer {
    if (this.size + count > this.#reportedBytes + PROGRESS_BYTES)
      this.#onProgress?.((this.#reportedBytes = this.size + count));
    if (this.size + count <= this.#buffer.length) return this.#buffer;
    const larger = Buffer.allocUnsafe(2 * this.size + count + INITIAL_BYTES);
    this.#buffer.copy(larger, 0, 0, this.size);
    return (this.#buffer = larger);
  }
}
