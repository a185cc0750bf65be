import fs from 'node:fs';
import { damageOfRead } from '../../common/damage.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { stateClosed } from './backend.ts';
import { BRANCH_PAGE, BOOKKEEPING_FLAG, LEAF_PAGE, OVERFLOW_PAGE, PAGE } from './lmdb-layout.ts';
import { INTEGER_KEYS, META, META_MAGIC, TREE_FLAGS, type Meta, type Tree } from './lmdb-layout.ts';
import { FileMap, WINDOW_BYTES } from './lmdb-map.ts';
import { memoryOf, Page, readInt64, viewOf, type Memory, type Overflow } from './lmdb-page.ts';

interface Descriptor {
  readonly number: number;
  isClosed: boolean;
}

/** Reads pages from LMDB's data file, and checks their headers. Reads throw `STORE_DAMAGED`, also for a bad sector. */
export class PageFile {
  readonly path: string;
  readonly #descriptor: Descriptor;
  readonly #map: FileMap | null;
  /** The size that the file had at some time. It is never truncated below a page in use. */
  #knownBytes = 0;

  static open(path: string): PageFile {
    return new PageFile(path, { number: fs.openSync(path, 'r'), isClosed: false }, null);
  }

  private constructor(path: string, descriptor: Descriptor, map: FileMap | null) {
    this.path = path;
    this.#descriptor = descriptor;
    this.#map = map;
  }

  /**
   * Returns a faster reader of the same file, in which a bad sector kills the process. Closing either closes both, and the
   * caller must keep the file's environment open until then.
   */
  mapped(): PageFile {
    return new PageFile(this.path, this.#descriptor, FileMap.of(this.#descriptor.number));
  }

  get isClosed(): boolean {
    return this.#descriptor.isClosed;
  }

  get bytes(): number {
    return fs.fstatSync(this.#descriptor.number).size;
  }

  /** Reads the newer of the two meta pages. */
  meta(): Meta {
    // The writer thread may be overwriting a meta page, so read until the result repeats.
    for (let before = this.#metaPages(); ;) {
      const pages = this.#metaPages();
      if (pages.equals(before)) return this.#newerOf(pages);
      before = pages;
    }
  }

  /** Like `meta`, for a caller to which a wrong result does no harm. */
  probableMeta(): Meta {
    return this.#newerOf(this.#metaPages());
  }

  /** Whether no transaction has followed that of `meta`. The next one overwrites the other meta page. */
  isLatest({ transaction, pageSize }: Meta): boolean {
    const other = Buffer.allocUnsafe(8);
    this.#read(other, ((transaction + 1) % 2) * pageSize + META.transaction);
    return readInt64(viewOf(other), 0) === transaction - 1;
  }

  /** `transactionMax` is that of the parent, which LMDB rewrites whenever it writes a child. */
  page(meta: Meta, number: number, isLeaf: boolean, transactionMax: number): Page {
    const { pageSize } = meta;
    const offset = this.#offsetOf(meta, number);
    const window = this.#windowOf(offset, pageSize);
    const memory = window ?? this.#copyOf(number, offset, pageSize);
    const start = window === null ? 0 : offset % WINDOW_BYTES;
    this.#checkHeader(memory.view, start, number, isLeaf ? LEAF_PAGE : BRANCH_PAGE);
    const page = new Page(this, memory, start, pageSize, isLeaf);
    if (page.transaction < 0 || page.transaction > transactionMax) throw this.damaged(number);
    return page;
  }

  /** Reads the first `length` bytes of a value into new memory. */
  overflow(meta: Meta, { firstPage, transaction, pages, bytes }: Overflow, length = bytes): Buffer {
    if (pages > meta.lastPage || PAGE.headerBytes + bytes > pages * meta.pageSize)
      throw this.damaged(firstPage);
    const copy = this.#copyOf(firstPage, this.#offsetOf(meta, firstPage), PAGE.headerBytes + length);
    const { view } = copy;
    this.#checkHeader(view, 0, firstPage, OVERFLOW_PAGE);
    if (
      readInt64(view, PAGE.transaction) !== transaction ||
      view.getUint32(PAGE.overflowPages, true) !== pages
    )
      throw this.damaged(firstPage);
    return copy.bytes.subarray(PAGE.headerBytes);
  }

  damaged(number: number): KvraftError {
    const message = `${this.path} is damaged at page ${number}: rebuild this server from the others`;
    return new KvraftError('STORE_DAMAGED', message);
  }

  close(): void {
    if (this.isClosed) return;
    this.#descriptor.isClosed = true;
    fs.closeSync(this.#descriptor.number);
  }

  #offsetOf({ pageSize, lastPage }: Meta, number: number): number {
    if (number <= 0 || number > lastPage) throw this.damaged(number);
    return number * pageSize;
  }

  #checkHeader(view: DataView, start: number, number: number, type: number): void {
    const flags = view.getUint16(start + PAGE.flags, true) & ~BOOKKEEPING_FLAG;
    if (readInt64(view, start + PAGE.number) !== number || flags !== type) throw this.damaged(number);
  }

  #copyOf(number: number, offset: number, length: number): Memory {
    const target = Buffer.allocUnsafe(length);
    if (!this.#read(target, offset)) throw this.damaged(number);
    return memoryOf(target);
  }

  /** Returns null if the range must be read from the file. */
  #windowOf(offset: number, length: number): Memory | null {
    // The map may be gone, and the descriptor may belong to another file by now.
    if (this.isClosed) throw stateClosed();
    if (this.#map === null) return null;
    if (offset + length > this.#knownBytes) this.#knownBytes = this.bytes;
    return offset + length > this.#knownBytes ? null : this.#map.windowOf(offset, length);
  }

  /** Returns false if the file ends too early. */
  #read(target: Buffer, offset: number): boolean {
    const window = this.#windowOf(offset, target.length);
    const start = offset % WINDOW_BYTES;
    if (window !== null) return window.bytes.copy(target, 0, start, start + target.length) === target.length;
    try {
      return fs.readSync(this.#descriptor.number, target, 0, target.length, offset) === target.length;
    } catch (error) {
      if (damageOfRead(error) === null) throw error;
      // With EIO as its cause, a checkpoint would take this error for a full disk.
      throw new KvraftError('STORE_DAMAGED', `${this.path} cannot be read: ${messageOf(error)}`);
    }
  }

  #metaPages(): Buffer {
    const first = this.#metaPage(0);
    return Buffer.concat([first, this.#metaPage(first.readUInt32LE(META.pageSize))]);
  }

  #metaPage(offset: number): Buffer {
    const page = Buffer.allocUnsafe(META.bytes);
    const isWhole = this.#read(page, offset);
    const pageSize = page.readUInt32LE(META.pageSize);
    const isPageSize = offset === 0 ? pageSize >= 256 && pageSize <= 65_536 : pageSize === offset;
    if (!isWhole || page.readUInt32LE(META.magic) !== META_MAGIC || !isPageSize)
      throw new KvraftError('STORE_DAMAGED', `${this.path}, byte ${offset}: not a valid LMDB meta page`);
    const version = page.readUInt32LE(META.version);
    if (version !== 2)
      throw new KvraftError(
        'STORE_DAMAGED',
        `${this.path}, byte ${offset}: unsupported LMDB format ${version}`,
      );
    return page;
  }

  #newerOf(pages: Buffer): Meta {
    const [even, odd] = [viewOf(pages), viewOf(pages.subarray(META.bytes))];
    const lead = readInt64(odd, META.transaction) - readInt64(even, META.transaction);
    const view = lead > 0 ? odd : even;
    const treeAt = (root: number, depth: number): Tree => ({
      root: readInt64(view, root),
      depth: view.getUint16(depth, true),
    });
    const meta = {
      pageSize: view.getUint32(META.pageSize, true),
      transaction: readInt64(view, META.transaction),
      lastPage: readInt64(view, META.lastPage),
      entries: treeAt(META.root, META.depth),
      free: treeAt(META.freeRoot, META.freeDepth),
    };
    const isValid =
      // Transactions alternate between the two pages.
      Math.abs(lead) === Math.min(meta.transaction, 1) &&
      // The flags would change the order of the keys.
      view.getUint16(META.flags, true) === 0 &&
      (view.getUint16(META.freeFlags, true) & TREE_FLAGS) === INTEGER_KEYS &&
      [meta.entries, meta.free].every(({ root, depth }) => (depth === 0) === (root === -1));
    if (!isValid) throw new KvraftError('STORE_DAMAGED', `${this.path} has a damaged meta page`);
    return meta;
  }
}

export function withPageFile<Result>(path: string, use: (file: PageFile) => Result): Result {
  const file = PageFile.open(path);
  try {
    return use(file);
  } finally {
    file.close();
  }
}
