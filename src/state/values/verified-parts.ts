import { crc32 } from 'node:zlib';
import { damagedFile, type Reference } from '../format/reference.ts';
import type { ValueFile } from './value-file.ts';

const BLOCK_BYTES = 4 * 1024;
/** The memory for checksums, which covers about 4 GB of values, and what each value adds to it. */
const BYTES_MAX = 4 * 1024 * 1024;
const OVERHEAD_BYTES = 256;

/**
 * Reads parts of the values in files. A value has only one checksum, so the first read verifies all of it, and keeps a checksum of
 * each block in memory for later reads.
 */
export class VerifiedParts {
  /** By file, offset and checksum of the value, oldest first. */
  readonly #checksums = new Map<string, Uint32Array>();
  #bytes = 0;

  /** Throws `STORE_DAMAGED`. */
  read(file: ValueFile, reference: Reference, from: number, to: number): Uint8Array {
    const name = `${reference.file} ${reference.offset} ${reference.checksum}`;
    const known = this.#checksums.get(name);
    if (known === undefined) {
      const value = file.read(reference);
      this.#remember(name, checksumsOf(value));
      return value.subarray(from, to);
    }
    const first = Math.floor(from / BLOCK_BYTES);
    const start = first * BLOCK_BYTES;
    const length = Math.min(reference.bytes, Math.ceil(to / BLOCK_BYTES) * BLOCK_BYTES) - start;
    const blocks = file.readUnverified(reference.offset + start, length);
    if (blocks.length !== length || checksumsOf(blocks).some((sum, at) => sum !== known[first + at]))
      throw damagedFile(reference.file, `has a damaged value at byte ${reference.offset}`);
    return blocks.subarray(from - start, to - start);
  }

  #remember(name: string, checksums: Uint32Array): void {
    this.#checksums.set(name, checksums);
    this.#bytes += checksums.byteLength + OVERHEAD_BYTES;
    for (const [oldest, { byteLength }] of this.#checksums) {
      if (this.#bytes <= BYTES_MAX) break;
      this.#checksums.delete(oldest);
      this.#bytes -= byteLength + OVERHEAD_BYTES;
    }
  }
}

const checksumsOf = (bytes: Uint8Array): Uint32Array =>
  Uint32Array.from({ length: Math.ceil(bytes.length / BLOCK_BYTES) }, (_, at) =>
    crc32(bytes.subarray(at * BLOCK_BYTES, (at + 1) * BLOCK_BYTES)),
  );
