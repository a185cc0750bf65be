/** The bytes of a segment's indexes are in memory until it is sealed, and in its file afterwards. The same code searches both. */
import { readUint32 } from '../format/binary.ts';
import type { CheckedFile } from './checked-file.ts';

/** One section of an index. Reading a file can throw. */
export interface IndexBytes {
  readonly length: number;
  uint32(at: number): number;
  /** The result is valid until the next read of any section. */
  view(at: number, length: number): Buffer;
}

const BYTES_AT_START = 512;
const NO_BYTES = Buffer.alloc(0);
const NO_WORDS = new Uint32Array(0);

export class GrowingBytes implements IndexBytes {
  length = 0;
  /** Two views of the same memory. `extend` can replace them. */
  bytes: Buffer = NO_BYTES;
  words: Uint32Array = NO_WORDS;

  /** Adds bytes for the caller to fill, and returns their offset. */
  extend(length: number): number {
    const at = this.length;
    this.length += length;
    if (this.length > this.bytes.length) {
      let capacity = Math.max(BYTES_AT_START, this.bytes.length);
      while (capacity < this.length) capacity *= 2;
      const bytes = Buffer.allocUnsafeSlow(capacity);
      bytes.set(this.bytes);
      this.bytes = bytes;
      this.words = new Uint32Array(bytes.buffer);
    }
    return at;
  }

  uint32(at: number): number {
    return readUint32(this.bytes, at);
  }

  view(at = 0, length = this.length): Buffer {
    return this.bytes.subarray(at, at + length);
  }
}

export class FileSection implements IndexBytes {
  readonly length: number;
  readonly #file: CheckedFile;
  readonly #start: number;

  constructor(file: CheckedFile, start: number, length: number) {
    this.#file = file;
    this.#start = start;
    this.length = length;
  }

  uint32(at: number): number {
    return this.#file.cachedUint32(this.#start + at);
  }

  view(at: number, length: number): Buffer {
    return this.#file.cachedView(this.#start + at, length);
  }
}
