/**
 * Searches LMDB's tree of entries so that damage causes an error instead of a wrong result. LMDB's own search trusts
 * every byte. Here, each part of the tree is checked against another:
 *
 *     a key or a value        its seal. A search that a damaged key misdirects ends next to that key, so a miss
 *                             verifies the entries on both sides.
 *     a count, offset, size   the nodes of a page must fill it exactly.
 *     a key in a branch       a misdirected search ends at the edge of a leaf, and the keys of the adjacent leaf
 *                             are then outside the range that the branch gives them.
 *     a page number           the page must not be free, and its keys must be in that range.
 *
 * Results come from the copy of the page that was checked, so later damage to the file cannot change them.
 */
import { LAST_KEY, POSITION_KEY } from './keys.ts';
import { FreePages } from './lmdb-free-list.ts';
import type { Meta } from './lmdb-layout.ts';
import type { PageFile } from './lmdb-page-file.ts';
import { Frame, type Overflow, type Page } from './lmdb-page.ts';
import { decodePosition } from './position-record.ts';
import { openValue, SEAL_BYTES, verifySeal } from './sealed-value.ts';
import type { StateKey } from './store.ts';

/** The size of the cached leaves, and of the cached branches. */
const LEAF_BYTES_MAX = 1024 * 1024;
const BRANCH_BYTES_MAX = 4 * 1024 * 1024;
/** A leaf that the tree returns stays readable while it reads this many others. */
const SPARE_LEAVES = 4;

/** The keys of values of this size are remembered once verified, so that misses next to them stay fast. */
const REMEMBERED_VALUE_BYTES = 16 * 1024;
const REMEMBERED_KEYS_MAX = 4_096;

/** A page, and its position in the tree. */
export interface TreePage {
  readonly page: Page;
  readonly parent: TreePage | null;
  readonly indexInParent: number;
  /** 1 for a leaf. */
  readonly height: number;
  /** The children that are cached. */
  readonly children: (TreePage | undefined)[];
  /** The number of leaves that were read before this page. */
  readonly serial: number;
}

export type Direction = 1 | -1;

/** If the environment is open, the caller must hold a read transaction. All methods throw `STORE_DAMAGED`. */
export class EntryTree {
  readonly file: PageFile;
  readonly #free: FreePages;
  #meta: Meta;
  #root: TreePage | null = null;
  /** A ring, in which a new leaf takes the frame of the oldest. */
  readonly #leaves: TreePage[] = [];
  readonly #leavesMax: number;
  #leavesRead = 0;
  /** Leaves with a lower serial number are no longer cached. */
  #serialMin = 0;
  readonly #branchFrames: Frame[] = [];
  #branches = 0;
  readonly #rememberedKeys = new Set<string>();

  /** Opens the latest state of the file. */
  constructor(file: PageFile) {
    this.file = file;
    this.#meta = file.meta();
    this.#free = new FreePages(file).load(this.#meta);
    this.#leavesMax = LEAF_BYTES_MAX / this.#meta.pageSize;
  }

  get meta(): Meta {
    return this.#meta;
  }

  /** Switches to the latest state, and discards the cached pages. */
  reload(): void {
    const meta = this.file.meta();
    if (meta.transaction < this.#meta.transaction) throw this.file.damaged(this.#meta.transaction % 2);
    this.#free.load(meta);
    this.#meta = meta;
    this.#discardPages();
  }

  /** Returns the leaf to which a key belongs, or null if the tree is empty. */
  leafOf(key: StateKey): TreePage | null {
    if (this.#meta.entries.depth === 0) return null;
    if (this.#hasTooManyBranches()) this.#discardPages();
    let at = (this.#root ??= this.#readRoot());
    while (at.height > 1) at = this.#child(at, at.page.search(key));
    return at;
  }

  /** Whether a leaf can still be used. Otherwise the caller must search for it again. */
  isCached({ serial }: TreePage): boolean {
    return serial >= this.#serialMin && !this.#hasTooManyBranches();
  }

  /** Returns the adjacent page of the same height, or null at the end of the tree. */
  sibling({ parent, indexInParent }: TreePage, direction: Direction): TreePage | null {
    if (parent === null) return null;
    const index = indexInParent + direction;
    if (index >= 0 && index < parent.page.count) return this.#child(parent, index);
    const other = this.sibling(parent, direction);
    return other && this.#child(other, direction > 0 ? 0 : other.page.count - 1);
  }

  /** Returns the index of a key in its leaf, whose entry the caller must verify, or -1 if the key is certainly absent. */
  find(leaf: TreePage, key: StateKey): number {
    const index = leaf.page.search(key);
    if (index >= 0 && leaf.page.compare(index, key) === 0) return index;
    this.verifyKey(leaf, index);
    this.verifyKey(leaf, index + 1);
    return -1;
  }

  /** An index just outside the leaf stands for the nearest entry of the adjacent leaf. `knownKey` saves decoding the key. */
  verifyKey(leaf: TreePage, index: number, knownKey?: StateKey): void {
    const { page } = leaf;
    if (index < 0 || index >= page.count) {
      const other = this.sibling(leaf, index < 0 ? -1 : 1);
      if (other !== null) this.verifyKey(other, index < 0 ? other.page.count - 1 : 0);
    } else if (page.frame.verified[index] === 0) {
      const overflow = page.overflow(index);
      const key = knownKey ?? page.key(index);
      if (overflow !== null && this.#rememberedKeys.has(idOf(overflow, key)))
        this.file.overflow(this.#meta, overflow, 0);
      else this.#open(page, index, key);
      page.frame.verified[index] = 1;
    }
  }

  /** Verifies an entry, and returns a copy of its value. */
  value({ page }: TreePage, index: number, key: StateKey): Uint8Array {
    const value = this.#open(page, index, key);
    if (page.overflow(index) !== null) return value;
    // Small copies come from Node's buffer pool, which is several times cheaper than memory of their own.
    const copy = Buffer.allocUnsafe(value.length);
    copy.set(value);
    return copy;
  }

  /** Verifies the order of the keys in a page and its ancestors, except for those in `verified`, and adds them to it. */
  verifyOrder(start: TreePage, verified: Set<number>): void {
    for (let at: TreePage | null = start; at !== null && !verified.has(at.page.number); at = at.parent) {
      if (!at.page.isSorted()) throw this.file.damaged(at.page.number);
      verified.add(at.page.number);
    }
  }

  /** Verifies the number of the last page, after which LMDB allocates new ones. */
  verifyLength(): void {
    if (!this.#free.coverMissingPages(this.#meta)) throw this.file.damaged(this.#meta.lastPage);
  }

  /** Verifies an entry, and returns a view of its value. */
  #open(page: Page, index: number, key: StateKey): Uint8Array {
    const overflow = page.overflow(index);
    if (overflow === null) {
      if (key === POSITION_KEY) {
        decodePosition(page.value(index), this.file.path);
        return page.value(index);
      }
      const length = page.valueBytes(index) - SEAL_BYTES;
      if (length < 0) throw this.file.damaged(page.number);
      return verifySeal(key, page.value(index, length), page.wordOfValue(index, length));
    }
    const value = openValue(key, this.file.overflow(this.#meta, overflow));
    if (overflow.bytes >= REMEMBERED_VALUE_BYTES) {
      if (this.#rememberedKeys.size >= REMEMBERED_KEYS_MAX) this.#rememberedKeys.clear();
      this.#rememberedKeys.add(idOf(overflow, key));
    }
    return value;
  }

  #hasTooManyBranches(): boolean {
    return this.#branches * this.#meta.pageSize > BRANCH_BYTES_MAX;
  }

  #discardPages(): void {
    this.#root = null;
    this.#branches = 0;
    this.#serialMin = this.#leavesRead;
  }

  #readRoot(): TreePage {
    const root = this.#read(null, 0);
    // Every transaction rewrites the root.
    if (root.page.transaction !== this.#meta.transaction) throw this.file.damaged(root.page.number);
    return root;
  }

  #child(parent: TreePage, index: number): TreePage {
    return (parent.children[index] ??= this.#read(parent, index));
  }

  #read(parent: TreePage | null, indexInParent: number): TreePage {
    const meta = this.#meta;
    const number = parent === null ? meta.entries.root : parent.page.childNumber(indexInParent);
    const height = parent === null ? meta.entries.depth : parent.height - 1;
    const isLeaf = height === 1;
    const frame = isLeaf
      ? this.#leafFrame()
      : (this.#branchFrames[this.#branches++] ??= new Frame(meta.pageSize));
    const page = this.file.page(meta, number, isLeaf, (parent?.page ?? meta).transaction, frame);
    frame.verified.fill(0, 0, page.count);
    const children = isLeaf ? [] : Array<undefined>(page.count);
    const read = { page, parent, indexInParent, height, children, serial: this.#leavesRead };
    if (this.#free.has(number) || !isInRange(read)) throw this.file.damaged(number);
    if (isLeaf) this.#leaves[this.#leavesRead++ % this.#leavesMax] = read;
    return read;
  }

  /** Returns the frame for the next leaf, and evicts the leaves whose frames will follow. */
  #leafFrame(): Frame {
    while (this.#serialMin <= this.#leavesRead - this.#leavesMax + SPARE_LEAVES) {
      const { parent, indexInParent } = this.#leaves[this.#serialMin++ % this.#leavesMax] as TreePage;
      if (parent !== null) parent.children[indexInParent] = undefined;
    }
    return this.#leaves[this.#leavesRead % this.#leavesMax]?.page.frame ?? new Frame(this.#meta.pageSize);
  }
}

/** The key at which the range of the next page starts. */
export function endOf({ parent, indexInParent }: TreePage): StateKey {
  if (parent === null) return LAST_KEY;
  return indexInParent + 1 < parent.page.count ? parent.page.key(indexInParent + 1) : endOf(parent);
}

/** Whether the first and the last key of a page are in the range that its ancestors give it. */
function isInRange(start: TreePage): boolean {
  const { page } = start;
  if (page.count === page.firstKey) return true;
  let low = start;
  while (low.parent !== null && low.indexInParent === 0) low = low.parent;
  if (low.parent !== null && page.isBelow(page.firstKey, low.parent.page, low.indexInParent)) return false;
  let high = start;
  while (high.parent !== null && high.indexInParent + 1 === high.parent.page.count) high = high.parent;
  return high.parent === null || page.isBelow(page.count - 1, high.parent.page, high.indexInParent + 1);
}

const idOf = ({ firstPage, transaction }: Overflow, key: StateKey): string =>
  `${firstPage} ${transaction} ${key}`;
