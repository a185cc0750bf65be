import { crc32 } from 'node:zlib';
import { KvraftError } from '../../base/errors.ts';
import type { StateFile } from '../../base/state-files.ts';

/** The size of a checksummed block. The first lookup in a block reads all of it. */
export const BLOCK_BYTES = 128 * 1024;

/**
 * A history file with a checksum for each block. Blocks that this process did not write are verified on their
 * first read, so a read returns either the correct old value or an error.
 */
export class CheckedFile implements StateFile {
  readonly #name: string;
  readonly #file: StateFile;
  /** The CRC-32 of each block's contents so far. */
  readonly #sums: number[];
  /** The first block that this process started. */
  readonly #ownFrom: number;
  readonly #checked = new Set<number>();

  /** `sums` are the checksums that were saved for the file's current contents. */
  constructor(name: string, file: StateFile, sums = '') {
    this.#name = name;
    this.#file = file;
    const saved = Buffer.from(sums, 'base64');
    this.#sums = Array.from({ length: saved.length / 4 }, (_, block) => saved.readUInt32LE(4 * block));
    this.#ownFrom = this.#sums.length;
  }

  get bytes(): number {
    return this.#file.bytes;
  }

  /** The checksums in their saved form. */
  get sums(): string {
    const bytes = Buffer.alloc(4 * this.#sums.length);
    for (const [block, sum] of this.#sums.entries()) bytes.writeUInt32LE(sum, 4 * block);
    return bytes.toString('base64');
  }

  append(bytes: Uint8Array, written?: () => void): void {
    for (let done = 0; done < bytes.length;) {
      const offset = this.#file.bytes + done;
      const block = Math.floor(offset / BLOCK_BYTES);
      const part = bytes.subarray(done, done + BLOCK_BYTES - (offset % BLOCK_BYTES));
      this.#sums[block] = crc32(part, this.#sums[block] ?? 0);
      done += part.length;
    }
    this.#file.append(bytes, written);
  }

  /** Throws `STORE_DAMAGED` if a block fails its checksum. */
  read(offset: number, length: number): Uint8Array {
    const end = Math.min(offset + length, this.#file.bytes, this.#ownFrom * BLOCK_BYTES);
    for (let block = Math.floor(offset / BLOCK_BYTES); block * BLOCK_BYTES < end; block++) this.#check(block);
    return this.#file.read(offset, length);
  }

  /** Verifies all blocks. Throws `STORE_DAMAGED` if any is corrupt. */
  check(): void {
    for (const block of this.#sums.keys()) this.#check(block);
  }

  #check(block: number): void {
    if (this.#checked.has(block)) return;
    const start = block * BLOCK_BYTES;
    const bytes = this.#file.read(start, BLOCK_BYTES);
    if (crc32(bytes) !== this.#sums[block]) {
      const range = `from byte ${start} to ${start + bytes.length}`;
      const message = `history file ${this.#name} is damaged ${range}: rebuild this server from the others`;
      throw new KvraftError('STORE_DAMAGED', message);
    }
    this.#checked.add(block);
  }
}
