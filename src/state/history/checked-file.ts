import { crc32 } from 'node:zlib';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import type { StateFile, StateFiles } from '../../common/state-files.ts';

/** The size of a block that has a saved checksum. The first lookup in a block of an earlier process reads all of it. */
export const BLOCK_BYTES = 128 * 1024;
/** Other lookups read only the pages that they need. */
const PAGE_BYTES = 4 * 1024;
const BLOCK_PAGES = BLOCK_BYTES / PAGE_BYTES;

/** A history file that verifies every read, so that a read returns either the correct old value or an error. */
export class CheckedFile implements StateFile {
  readonly #files: StateFiles;
  readonly #name: string;
  readonly #file: StateFile;
  /** The CRC-32 of each block's contents so far. */
  readonly #sums: number[];
  /** For each block that this process has started or read: its CRC-32 up to the end of each of its pages. */
  readonly #pageSums = new Map<number, Uint32Array>();

  private constructor(files: StateFiles, name: string, file: StateFile, sums: number[]) {
    this.#files = files;
    this.#name = name;
    this.#file = file;
    this.#sums = sums;
  }

  /** Like `StateFiles.open`. `savedSums` are the checksums that were saved for the file's first `bytes`. */
  static open(files: StateFiles, name: string, bytes: number, savedSums = ''): CheckedFile | null {
    const saved = Buffer.from(savedSums, 'base64');
    const sums = Array.from({ length: saved.length / 4 }, (_, block) => saved.readUInt32LE(4 * block));
    const file = files.open(name, bytes, () => ({ blockBytes: BLOCK_BYTES, sums: [...sums] }));
    return file === null ? null : new CheckedFile(files, name, file, sums);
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
      const block = blockOf(offset);
      const part = bytes.subarray(done, done + PAGE_BYTES - (offset % PAGE_BYTES));
      const sum = crc32(part, this.#sums[block] ?? 0);
      this.#sums[block] = sum;
      if (offset % BLOCK_BYTES === 0) this.#pageSums.set(block, new Uint32Array(BLOCK_PAGES));
      const pageSums = this.#pageSums.get(block);
      if (pageSums !== undefined) pageSums[pageOf(offset)] = sum;
      done += part.length;
    }
    this.#file.append(bytes, written);
  }

  /** Throws `STORE_DAMAGED` if the bytes fail their checksum. */
  read(offset: number, length: number): Uint8Array {
    const start = offset - (offset % PAGE_BYTES);
    const end = Math.min(Math.ceil((offset + length) / PAGE_BYTES) * PAGE_BYTES, this.bytes);
    try {
      return this.#readPages(start, end).subarray(offset - start, offset - start + length);
    } catch (error) {
      if (isDamage(error)) this.#files.reportDamage?.(error);
      throw error;
    }
  }

  /** Verifies all blocks. Throws `STORE_DAMAGED` if any is corrupt. */
  check(): void {
    for (const block of this.#sums.keys()) this.#checkBlock(block);
  }

  #readPages(start: number, end: number): Uint8Array {
    const bytes = this.#file.read(start, Math.max(0, end - start));
    for (let from = start; from < end;) {
      const block = blockOf(from);
      const to = Math.min((block + 1) * BLOCK_BYTES, end);
      const pageSums = this.#pageSums.get(block) ?? this.#checkBlock(block);
      const before = pageOf(from) === 0 ? 0 : pageSums[pageOf(from) - 1];
      if (crc32(bytes.subarray(from - start, to - start), before) !== pageSums[pageOf(to - 1)])
        throw this.#damaged(from, to);
      from = to;
    }
    return bytes;
  }

  /** Verifies a whole block, and returns the checksums of its pages. */
  #checkBlock(block: number): Uint32Array {
    const start = block * BLOCK_BYTES;
    const bytes = this.#file.read(start, BLOCK_BYTES);
    const pageSums = new Uint32Array(BLOCK_PAGES);
    let sum = 0;
    for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
      sum = crc32(bytes.subarray(at, at + PAGE_BYTES), sum);
      pageSums[pageOf(at)] = sum;
    }
    if (sum !== this.#sums[block]) throw this.#damaged(start, start + bytes.length);
    this.#pageSums.set(block, pageSums);
    return pageSums;
  }

  #damaged(start: number, end: number): KvraftError {
    const message = `history file ${this.#name} is damaged from byte ${start} to ${end}`;
    return new KvraftError('STORE_DAMAGED', `${message}: rebuild this server from the others`);
  }
}

const blockOf = (offset: number): number => Math.floor(offset / BLOCK_BYTES);

/** The number of the page within its block. */
const pageOf = (offset: number): number => Math.floor((offset % BLOCK_BYTES) / PAGE_BYTES);
