/**
 * Writes entries in key order into the data file of a new LMDB environment, as full pages from the leaves up. LMDB's own writes take ten
 * times as long, even if they append. The result is the state after a first transaction, which is not synced.
 */
import fs from 'node:fs';
import { DATA_FILE, LOCK_FILE } from '../lmdb-file.ts';
import { BRANCH_PAGE, LEAF_PAGE, META, NODE, PAGE } from '../lmdb-layout.ts';
import { withPageFile } from '../lmdb-page-file.ts';
import { viewOf } from '../lmdb-page.ts';
import { CHUNK_BYTES } from '../long-keys.ts';
import type { StateKey } from '../store.ts';
import { writeWhole } from '../write-whole.ts';
import type { RunCursor } from './run-file.ts';

const TRANSACTION = 1;
const META_PAGES = 2;
const WRITTEN_BYTES = 1024 * 1024;
/** Each node also takes this much for its offset. */
const OFFSET_BYTES = 2;

interface Child {
  /** The lowest key below the page. */
  readonly key: StateKey;
  readonly page: number;
}

/** The children of the branches at one height that are not written yet. */
interface Level {
  /** A full branch waits until the next has two children, which LMDB requires of every branch. */
  full: Child[] | null;
  children: Child[];
  bytes: number;
}

const even = (bytes: number): number => bytes + (bytes & 1);

export class TreeBuilder implements Disposable {
  readonly #file: number;
  readonly #pageSize: number;
  /** The limit of LMDB for a node that holds its value. */
  readonly #nodeBytesMax: number;
  readonly #levels: Level[] = [];
  readonly #counts = { branches: 0, leaves: 0, entries: 0 };
  /** The pages that are not written yet. The last is the one that is being filled. */
  readonly #buffer = Buffer.alloc(WRITTEN_BYTES);
  readonly #view = viewOf(this.#buffer);
  #pageAt = 0;
  #pageNumber = META_PAGES;
  /** The free space of that page, as offsets from the end of its header. */
  #lower = 0;
  #upper: number;
  #leafKey: StateKey = '';

  /** The environment must be new and closed. */
  constructor(directory: string) {
    const path = `${directory}/${DATA_FILE}`;
    this.#pageSize = withPageFile(path, (file) => file.meta().pageSize);
    this.#upper = this.#pageSize - PAGE.headerBytes;
    this.#nodeBytesMax = ((this.#upper >> 1) & -2) - OFFSET_BYTES;
    // The lock file remembers the last transaction.
    fs.rmSync(`${directory}/${LOCK_FILE}`);
    this.#file = fs.openSync(path, 'r+');
  }

  /** Returns false for an entry that needs links or overflow pages, which the caller must write with LMDB. */
  add(entry: RunCursor): boolean {
    const { keyStart, keyEnd, end } = entry;
    const bytes = NODE.key + end - keyStart;
    if (keyEnd - keyStart > CHUNK_BYTES || bytes > this.#nodeBytesMax) return false;
    if (this.#lower + OFFSET_BYTES + even(bytes) > this.#upper) this.#endLeaf();
    if (this.#lower === 0) this.#leafKey = entry.key;
    const node = this.#addNode(bytes, keyEnd - keyStart);
    this.#view.setUint32(node + NODE.valueBytes, end - keyEnd, true);
    entry.bytes.copy(this.#buffer, node + NODE.key, keyStart, end);
    this.#counts.entries++;
    return true;
  }

  finish(): void {
    if (this.#counts.entries === 0) return;
    this.#endLeaf();
    let height = 0;
    for (; ; height++) {
      const { full, children } = this.#levels[height] as Level;
      if (full === null && children.length === 1) break;
      if (full !== null) {
        children.unshift(full.pop() as Child);
        this.#writeBranch(full, height);
      }
      this.#writeBranch(children, height);
    }
    this.#flush();
    this.#writeMeta(height + 1);
  }

  [Symbol.dispose](): void {
    fs.closeSync(this.#file);
  }

  /** Returns the offset of the new node in the buffer. */
  #addNode(bytes: number, keyBytes: number): number {
    const body = this.#pageAt + PAGE.headerBytes;
    this.#upper -= even(bytes);
    this.#view.setUint16(body + this.#lower, this.#upper, true);
    this.#lower += OFFSET_BYTES;
    this.#view.setUint16(body + this.#upper + NODE.keyBytes, keyBytes, true);
    return body + this.#upper;
  }

  #endLeaf(): void {
    this.#counts.leaves++;
    this.#addChild({ key: this.#leafKey, page: this.#endPage(LEAF_PAGE) }, 0);
  }

  #addChild(child: Child, height: number): void {
    const level = (this.#levels[height] ??= { full: null, children: [], bytes: 0 });
    const bytes = OFFSET_BYTES + even(NODE.key + child.key.length);
    if (level.bytes + bytes > this.#pageSize - PAGE.headerBytes) {
      level.full = level.children;
      level.children = [];
    }
    // The first node of a branch has no key.
    level.bytes = level.children.push(child) === 1 ? OFFSET_BYTES + NODE.key : level.bytes + bytes;
    const { full } = level;
    if (full === null || level.children.length < 2) return;
    level.full = null;
    this.#writeBranch(full, height);
  }

  #writeBranch(children: readonly Child[], height: number): void {
    for (const [at, { key, page }] of children.entries()) {
      const stored = at === 0 ? '' : key;
      const node = this.#addNode(NODE.key + stored.length, stored.length);
      this.#buffer.writeUIntLE(page, node, NODE.keyBytes);
      this.#buffer.write(stored, node + NODE.key, 'latin1');
    }
    this.#counts.branches++;
    this.#addChild({ key: (children[0] as Child).key, page: this.#endPage(BRANCH_PAGE) }, height + 1);
  }

  /** Returns the number of the page. */
  #endPage(flags: number): number {
    const [view, at, number] = [this.#view, this.#pageAt, this.#pageNumber++];
    view.setBigUint64(at + PAGE.number, BigInt(number), true);
    view.setUint32(at + PAGE.transaction, TRANSACTION, true);
    view.setUint16(at + PAGE.flags, flags, true);
    view.setUint16(at + PAGE.offsetBytes, this.#lower, true);
    view.setUint16(at + PAGE.nodesFrom, this.#upper, true);
    this.#lower = 0;
    this.#upper = this.#pageSize - PAGE.headerBytes;
    this.#pageAt += this.#pageSize;
    if (this.#pageAt === this.#buffer.length) this.#flush();
    return number;
  }

  #flush(): void {
    const pages = this.#buffer.subarray(0, this.#pageAt);
    writeWhole(this.#file, pages, this.#pageNumber * this.#pageSize - pages.length);
    pages.fill(0);
    this.#pageAt = 0;
  }

  /** The root is the last page. */
  #writeMeta(depth: number): void {
    const [meta, offset] = [Buffer.alloc(META.bytes), TRANSACTION * this.#pageSize];
    fs.readSync(this.#file, meta, 0, meta.length, offset);
    meta.writeUInt16LE(depth, META.depth);
    for (const [field, value] of [
      [META.branchPages, this.#counts.branches],
      [META.leafPages, this.#counts.leaves],
      [META.entries, this.#counts.entries],
      [META.root, this.#pageNumber - 1],
      [META.lastPage, this.#pageNumber - 1],
      [META.transaction, TRANSACTION],
    ] as const)
      meta.writeBigUInt64LE(BigInt(value), field);
    writeWhole(this.#file, meta, offset);
  }
}
