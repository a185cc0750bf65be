/**
 * Shrinks LMDB's file in place, for a disk on which a copy does not fit (docs/adr/0067-sizes-follow-the-disk.md).
 *
 * This is a transaction that LMDB itself cannot do. `movePages` copies the pages from the end of the file to free pages before
 * them, along with their ancestors. It changes no page in use, so reads continue and a crash loses nothing. `commitMove` then
 * writes a meta page with the new root, a lower last page and an empty list of free pages. The few pages that are free at that
 * point stay unused until the next shrink.
 *
 * No transaction may run between the two calls, and no reader may use a state before the latest.
 */
import fs from 'node:fs';
import { assert } from '../../base/assert.ts';
import { DATA_FILE, replaceLockFile, reserveLockFile, SPARE_LOCK_FILE } from './lmdb-file.ts';
import { META, NODE, OVERFLOW, PAGE, type Meta } from './lmdb-layout.ts';
import { withPageFile, type PageFile } from './lmdb-page-file.ts';
import type { Overflow } from './lmdb-page.ts';
import { EntryTree } from './lmdb-tree.ts';
import { writeWhole } from './write-whole.ts';

const META_PAGES = 2;
/** A move is given up if it would leave more unused pages than this share of those that it returns. */
const UNUSED_SHARE_MAX = 1 / 2;

/** A tree that is durable in the free pages of a file. */
export interface MovedTree {
  /** The transaction that it replaces. */
  readonly transaction: number;
  readonly root: number;
  /** The new size of the file. */
  readonly bytes: number;
}

/** Returns null if the file cannot shrink, because large values at its end find no consecutive free pages. Throws `STORE_DAMAGED`. */
export function movePages(directory: string): MovedTree | null {
  const path = `${directory}/${DATA_FILE}`;
  // After the commit, the environment could not be opened again without it.
  reserveLockFile(directory, SPARE_LOCK_FILE);
  const output = fs.openSync(path, 'r+');
  try {
    const moved = withPageFile(path, (file) => new Move(file, output).run());
    fs.fdatasyncSync(output);
    return moved;
  } finally {
    fs.closeSync(output);
  }
}

/** The environment must be closed. The file can be truncated afterwards. If this throws, a restart may find either tree. */
export function commitMove(directory: string, { transaction, root, bytes }: MovedTree): void {
  const path = `${directory}/${DATA_FILE}`;
  const { pageSize, transaction: latest } = withPageFile(path, (file) => file.meta());
  assert(latest === transaction, 'nothing is written while pages are moved');
  // The lock file remembers the last transaction for as long as any process has it open.
  replaceLockFile(directory);
  const file = fs.openSync(path, 'r+');
  try {
    const number = (transaction + 1) % META_PAGES;
    const page = readAt(file, (transaction % META_PAGES) * pageSize, META.bytes);
    page.fill(0, META.freeDepth, META.freeRoot);
    writeInt64(page, PAGE.number, number);
    writeInt64(page, META.freeRoot, -1);
    writeInt64(page, META.root, root);
    writeInt64(page, META.lastPage, bytes / pageSize - 1);
    writeInt64(page, META.transaction, transaction + 1);
    writeWhole(file, page, number * pageSize);
    fs.fdatasyncSync(file);
  } finally {
    fs.closeSync(file);
  }
}

class Move {
  readonly #file: PageFile;
  readonly #output: number;
  readonly #tree: EntryTree;
  readonly #meta: Meta;
  /** 1 for each page that is in use, in the current tree or the new one. */
  readonly #isTaken: Uint8Array;
  /** The large values, and the leaves that refer to them. */
  readonly #values: Overflow[] = [];
  readonly #owners = new Set<number>();
  /** The new first page of each large value that moves, by its current one. */
  readonly #targets = new Map<number, number>();
  /** The number of pages that the file keeps. */
  #end = META_PAGES;
  #nextFree = META_PAGES;

  constructor(file: PageFile, output: number) {
    this.#file = file;
    this.#output = output;
    this.#tree = new EntryTree(file);
    this.#meta = this.#tree.meta;
    this.#isTaken = new Uint8Array(this.#meta.lastPage + 1).fill(1, 0, META_PAGES);
  }

  run(): MovedTree | null {
    const { entries, free, lastPage, pageSize, transaction } = this.#meta;
    const branches = this.#takeEntries();
    this.#takeFreeList(free.root, free.depth);
    // Each branch and each owner may need a second page.
    const needed = this.#isTaken.reduce((sum, isTaken) => sum + isTaken, branches + this.#owners.size + 1);
    this.#end = needed;
    if (needed > lastPage) return null;
    this.#placeValues();
    if (this.#end - needed > UNUSED_SHARE_MAX * (lastPage - this.#end)) return null;
    return { transaction, root: this.#move(entries.root, entries.depth), bytes: this.#end * pageSize };
  }

  /** Verifies the tree, because the new one would hide some of its damage. Returns the number of branches. */
  #takeEntries(): number {
    const tree = this.#tree;
    const branches = new Set<number>();
    for (let leaf = tree.leafOf(''); leaf !== null; leaf = tree.sibling(leaf, 1)) {
      const { page } = leaf;
      tree.verifyOrder(leaf, branches);
      branches.delete(page.number);
      this.#take(page.number, 1);
      for (let index = 0; index < page.count; index++) {
        const value = page.overflow(index);
        if (value === null) continue;
        this.#takeValue(value);
        this.#values.push(value);
        this.#owners.add(page.number);
      }
    }
    for (const number of branches) this.#take(number, 1);
    return branches.size;
  }

  #takeFreeList(number: number, depth: number): void {
    if (depth === 0) return;
    const page = this.#file.page(this.#meta, number, depth === 1, this.#meta.transaction);
    this.#take(number, 1);
    for (let index = 0; index < page.count; index++) {
      const value = page.isLeaf ? page.overflow(index) : null;
      if (value !== null) this.#takeValue(value);
      if (!page.isLeaf) this.#takeFreeList(page.childNumber(index), depth - 1);
    }
  }

  #takeValue(value: Overflow): void {
    // This checks the node against the header of its first page.
    this.#file.overflow(this.#meta, value, 0);
    this.#take(value.firstPage, value.pages);
  }

  #take(first: number, pages: number): void {
    const range = this.#isTaken.subarray(first, first + pages);
    if (range.length < pages || range.includes(1)) throw this.#file.damaged(first);
    range.fill(1);
  }

  /** Finds consecutive pages for each large value at the end of the file. The file keeps its end up to one that finds none. */
  #placeValues(): void {
    /** Where the search continues for each length. */
    const cursors = new Map<number, number>();
    for (const { firstPage, pages } of this.#values.toSorted((a, b) => b.firstPage - a.firstPage)) {
      if (firstPage + pages <= this.#end) return;
      // A value across the end stays, because it would otherwise take pages twice.
      const target = firstPage < this.#end ? null : this.#findFree(cursors.get(pages) ?? META_PAGES, pages);
      if (target === null) {
        this.#end = firstPage + pages;
        return;
      }
      this.#take(target, pages);
      this.#targets.set(firstPage, target);
      cursors.set(pages, target + pages);
    }
  }

  #findFree(from: number, pages: number): number | null {
    for (let first = from, at = from; at < this.#end; at++) {
      if (this.#isTaken[at] === 1) first = at + 1;
      else if (at + 1 - first === pages) return first;
    }
    return null;
  }

  /** Returns the number that a page has in the new tree, after writing its changed descendants and then itself. */
  #move(number: number, height: number): number {
    const { entries, pageSize, transaction } = this.#meta;
    // Readers expect every transaction to rewrite the root.
    let mustWrite = number >= this.#end || number === entries.root;
    if (height === 1 && !mustWrite && !this.#owners.has(number)) return number;
    const page = this.#file.page(this.#meta, number, height === 1, transaction);
    const bytes = readAt(this.#output, number * pageSize, pageSize);
    for (let index = 0; index < page.count; index++) {
      const node = PAGE.headerBytes + bytes.readUInt16LE(PAGE.headerBytes + 2 * index);
      if (height > 1) {
        const child = this.#move(page.childNumber(index), height - 1);
        mustWrite ||= child !== page.childNumber(index);
        bytes.writeUIntLE(child, node, NODE.keyBytes);
        continue;
      }
      const target = this.#moveValue(page.overflow(index));
      if (target === null) continue;
      mustWrite = true;
      writeInt64(
        bytes,
        node + NODE.key + bytes.readUInt16LE(node + NODE.keyBytes) + OVERFLOW.firstPage,
        target,
      );
    }
    if (!mustWrite) return number;
    const target = this.#findFree(this.#nextFree, 1);
    assert(target !== null, 'the file keeps enough pages');
    this.#nextFree = target + 1;
    writeInt64(bytes, PAGE.transaction, transaction + 1);
    return this.#write(target, bytes);
  }

  /** Returns the new first page of a large value, or null if it stays or there is none. */
  #moveValue(value: Overflow | null): number | null {
    const target = value === null ? undefined : this.#targets.get(value.firstPage);
    if (value === null || target === undefined) return null;
    const { pageSize } = this.#meta;
    return this.#write(
      target,
      readAt(this.#output, value.firstPage * pageSize, PAGE.headerBytes + value.bytes),
    );
  }

  #write(number: number, bytes: Buffer): number {
    writeInt64(bytes, PAGE.number, number);
    writeWhole(this.#output, bytes, number * this.#meta.pageSize);
    return number;
  }
}

const writeInt64 = (bytes: Buffer, at: number, value: number): void =>
  void bytes.writeBigInt64LE(BigInt(value), at);

function readAt(file: number, offset: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  if (fs.readSync(file, bytes, 0, length, offset) < length) throw new Error('the state file is truncated');
  return bytes;
}
