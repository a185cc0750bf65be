import { crc32 } from 'node:zlib';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import type { StateFile, StateFiles } from '../../common/state-files.ts';
import { readUint32, writeUint32 } from '../format/binary.ts';
import { BLOCK_BYTES, type HistoryCache, PAGE_BYTES, type SlotTable } from './cache.ts';

/** Buffers for reads whose bytes are not kept. One lookup can verify hundreds of blocks before the garbage collector runs. */
const scratchBlock = /* @__PURE__ */ Buffer.allocUnsafeSlow(BLOCK_BYTES);
const scratchPage = /* @__PURE__ */ Buffer.allocUnsafeSlow(PAGE_BYTES);

/**
 * A history file that verifies every read, so that a read returns either the correct old value or an error. A read takes only the
 * pages that it needs if their checksums are cached, and otherwise their whole block too.
 */
export class CheckedFile implements StateFile {
  readonly #files: StateFiles;
  readonly #cache: HistoryCache;
  readonly #name: string;
  readonly #file: StateFile;
  /** The CRC-32 of each block's contents so far. */
  readonly #sums: number[];
  /** This file's slots in the cache, by block and by page. */
  readonly #pageSums: SlotTable = new Map();
  readonly #pages: SlotTable = new Map();

  private constructor(files: StateFiles, cache: HistoryCache, name: string, file: StateFile, sums: number[]) {
    this.#files = files;
    this.#cache = cache;
    this.#name = name;
    this.#file = file;
    this.#sums = sums;
  }

  /** Like `StateFiles.open`. `savedSums` are the checksums that were saved for the file's first `bytes`. */
  static open(
    files: StateFiles,
    cache: HistoryCache,
    name: string,
    bytes: number,
    savedSums = '',
  ): CheckedFile | null {
    const saved = Buffer.from(savedSums, 'base64');
    const sums = Array.from({ length: saved.length / 4 }, (_, block) => saved.readUInt32LE(4 * block));
    const file = files.open(name, bytes, () => ({ blockBytes: BLOCK_BYTES, sums: [...sums] }));
    return file === null ? null : new CheckedFile(files, cache, name, file, sums);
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
    const { pageSums } = this.#cache;
    for (let done = 0; done < bytes.length;) {
      const offset = this.#file.bytes + done;
      const block = blockOf(offset);
      const part = bytes.subarray(done, done + PAGE_BYTES - (offset % PAGE_BYTES));
      const sum = crc32(part, this.#sums[block] ?? 0);
      this.#sums[block] = sum;
      const slot =
        offset % BLOCK_BYTES === 0 ? pageSums.take(this.#pageSums, block) : this.#pageSums.get(block);
      if (slot !== undefined) writeUint32(pageSums.bytes, slot + sumAt(offset), sum);
      done += part.length;
    }
    this.#file.append(bytes, written);
  }

  /** Throws `STORE_DAMAGED` if the bytes fail their checksum. */
  read(offset: number, length: number, scratch?: Buffer): Uint8Array {
    const start = offset - (offset % PAGE_BYTES);
    const end = Math.min(Math.ceil((offset + length) / PAGE_BYTES) * PAGE_BYTES, this.bytes);
    try {
      return this.#readPages(start, end, scratch).subarray(offset - start, offset - start + length);
    } catch (error) {
      if (isDamage(error)) this.#files.reportDamage?.(error);
      throw error;
    }
  }

  /** Like `read`, through the cache. The file must no longer grow. The result is valid until the next cached read of any file. */
  cachedView(offset: number, length: number): Buffer {
    const firstBytes = PAGE_BYTES - (offset % PAGE_BYTES);
    if (length <= firstBytes) {
      const at = this.#cached(offset);
      return this.#cache.pages.bytes.subarray(at, at + length);
    }
    const bytes = Buffer.allocUnsafe(length);
    for (let done = 0, next = firstBytes; done < length; done = next, next += PAGE_BYTES)
      bytes.set(this.cachedView(offset + done, Math.min(next, length) - done), done);
    return bytes;
  }

  /** Like `cachedView`, for one number. */
  cachedUint32(offset: number): number {
    if (offset % PAGE_BYTES > PAGE_BYTES - 4) return readUint32(this.cachedView(offset, 4), 0);
    const at = this.#cached(offset);
    return readUint32(this.#cache.pages.bytes, at);
  }

  /** Verifies all blocks. Throws `STORE_DAMAGED` if any is corrupt. */
  check(): void {
    for (const block of this.#sums.keys()) this.#checkBlock(block);
  }

  /** Returns the offset in the cache of a byte of the file. */
  #cached(offset: number): number {
    const page = Math.floor(offset / PAGE_BYTES);
    let slot = this.#pages.get(page);
    if (slot === undefined) {
      // The read can throw, so it comes before the cache is changed.
      const bytes = this.read(page * PAGE_BYTES, PAGE_BYTES, scratchPage);
      slot = this.#cache.pages.take(this.#pages, page);
      this.#cache.pages.bytes.set(bytes, slot);
    }
    return slot + (offset % PAGE_BYTES);
  }

  #readPages(start: number, end: number, scratch?: Buffer): Uint8Array {
    const bytes = this.#file.read(start, Math.max(0, end - start), scratch);
    for (let from = start; from < end;) {
      const block = blockOf(from);
      const to = Math.min((block + 1) * BLOCK_BYTES, end);
      const slot = this.#pageSums.get(block) ?? this.#cachePageSums(block);
      const sums = this.#cache.pageSums.bytes;
      const before = from % BLOCK_BYTES === 0 ? 0 : readUint32(sums, slot + sumAt(from - 1));
      if (crc32(bytes.subarray(from - start, to - start), before) !== readUint32(sums, slot + sumAt(to - 1)))
        throw this.#damaged(from, to);
      from = to;
    }
    return bytes;
  }

  /** Verifies a block, and returns the slot of its page checksums. */
  #cachePageSums(block: number): number {
    const sums = this.#checkBlock(block);
    const { pageSums } = this.#cache;
    const slot = pageSums.take(this.#pageSums, block);
    for (const [page, sum] of sums.entries()) writeUint32(pageSums.bytes, slot + 4 * page, sum);
    return slot;
  }

  /** Verifies a whole block, and returns its checksum up to the end of each page. */
  #checkBlock(block: number): number[] {
    const start = block * BLOCK_BYTES;
    const bytes = this.#file.read(start, BLOCK_BYTES, scratchBlock);
    const sums: number[] = [];
    let sum = 0;
    for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
      sum = crc32(bytes.subarray(at, at + PAGE_BYTES), sum);
      sums.push(sum);
    }
    if (sum !== this.#sums[block]) throw this.#damaged(start, start + bytes.length);
    return sums;
  }

  #damaged(start: number, end: number): KvraftError {
    const message = `history file ${this.#name} is damaged from byte ${start} to ${end}`;
    return new KvraftError('STORE_DAMAGED', `${message}: rebuild this server from the others`);
  }
}

const blockOf = (offset: number): number => Math.floor(offset / BLOCK_BYTES);

/** Where the checksum of this offset's page is in the slot of its block. */
const sumAt = (offset: number): number => 4 * Math.floor((offset % BLOCK_BYTES) / PAGE_BYTES);
