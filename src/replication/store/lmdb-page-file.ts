import fs from 'node:fs';
import { damageOfRead } from '../../common/damage.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { stateClosed } from './backend.ts';
import { BRANCH_PAGE, BOOKKEEPING_FLAG, LEAF_PAGE, OVERFLOW_PAGE, PAGE } from './lmdb-layout.ts';
import { INTEGER_KEYS, META, META_MAGIC, TREE_FLAGS, type Meta, type Tree } from './lmdb-layout.ts';
import { Page, readInt64, type Frame, type Overflow } from './lmdb-page.ts';

/**
 * Reads pages from LMDB's data file, and checks each one on its own. Reads throw `STORE_DAMAGED`, also for a bad sector,
 * where an access to LMDB's map would kill the process.
 */
export class PageFile {
  readonly path: string;
  readonly #file: number;
  #isClosed = false;

  constructor(path: string) {
    this.path = path;
    this.#file = fs.openSync(path, 'r');
  }

  get bytes(): number {
    return fs.fstatSync(this.#file).size;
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
  page(meta: Meta, number: number, isLeaf: boolean, transactionMax: number, frame: Frame): Page {
    this.#readPages(meta, number, isLeaf ? LEAF_PAGE : BRANCH_PAGE, frame.bytes, frame.view);
    const page = new Page(frame, isLeaf);
    if (page.transaction < 0 || page.transaction > transactionMax || !page.isWellFormed())
      throw this.damaged(number);
    return page;
  }

  /** Reads the first `length` bytes of a value into new memory. */
  overflow(meta: Meta, { firstPage, transaction, pages, bytes }: Overflow, length = bytes): Buffer {
    if (pages > meta.lastPage || PAGE.headerBytes + bytes > pages * meta.pageSize)
      throw this.damaged(firstPage);
    const target = Buffer.allocUnsafe(PAGE.headerBytes + length);
    const view = viewOf(target);
    this.#readPages(meta, firstPage, OVERFLOW_PAGE, target, view);
    if (
      readInt64(view, PAGE.transaction) !== transaction ||
      view.getUint32(PAGE.overflowPages, true) !== pages
    )
      throw this.damaged(firstPage);
    return target.subarray(PAGE.headerBytes);
  }

  damaged(number: number): KvraftError {
    const message = `${this.path} is damaged at page ${number}: rebuild this server from the others`;
    return new KvraftError('STORE_DAMAGED', message);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    fs.closeSync(this.#file);
  }

  #readPages(
    { pageSize, lastPage }: Meta,
    number: number,
    type: number,
    target: Buffer,
    view: DataView,
  ): void {
    const isValid =
      number > 0 &&
      number <= lastPage &&
      this.#read(target, number * pageSize) &&
      readInt64(view, PAGE.number) === number &&
      (view.getUint16(PAGE.flags, true) & ~BOOKKEEPING_FLAG) === type;
    if (!isValid) throw this.damaged(number);
  }

  /** Returns false if the file ends too early. */
  #read(target: Buffer, offset: number): boolean {
    // The descriptor may belong to another file by now.
    if (this.#isClosed) throw stateClosed();
    try {
      return fs.readSync(this.#file, target, 0, target.length, offset) === target.length;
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

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

export function withPageFile<Result>(path: string, use: (file: PageFile) => Result): Result {
  const file = new PageFile(path);
  try {
    return use(file);
  } finally {
    file.close();
  }
}
