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
 * Each read checks only what its result depends on. An entry with a valid seal in a page that is in use proves a hit, however
 * it was found. A miss depends on its leaf, and on the branches only if it is at the leaf's edge. No page is trusted from one
 * lookup to the next, because a page can be damaged at any time.
 */
import { AbsentRanges } from './absent-ranges.ts';
import { LAST_KEY, POSITION_KEY } from './keys.ts';
import { FreePages } from './lmdb-free-list.ts';
import type { Meta } from './lmdb-layout.ts';
import type { PageFile } from './lmdb-page-file.ts';
import type { Overflow, Page } from './lmdb-page.ts';
import { decodePosition } from './position-record.ts';
import { openValue, SEAL_BYTES, verifySeal } from './sealed-value.ts';
import type { StateKey } from './store.ts';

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
  /** The state to which the page belongs. */
  readonly meta: Meta;
  /** Whether the page has been found to be well formed, and its keys in range. */
  isVerified: boolean;
}

export type Direction = 1 | -1;

/** If the environment is open, the caller must hold a read transaction. All methods throw `STORE_DAMAGED`. */
export class EntryTree {
  readonly file: PageFile;
  readonly #free: FreePages;
  #meta: Meta;
  readonly #rememberedKeys = new Set<string>();
  /** Ranges that are proven to be empty in this state. Later damage cannot change that. */
  readonly #absent = new AbsentRanges();

  /** Opens the latest state of the file. */
  constructor(file: PageFile) {
    this.file = file;
    this.#meta = file.meta();
    this.#free = new FreePages(file).load(this.#meta);
  }

  get meta(): Meta {
    return this.#meta;
  }

  /** See `FreePages.reusable`. */
  get reusablePages(): number {
    return this.#free.reusable(this.#meta);
  }

  /** Switches to the latest state. */
  reload(): void {
    const meta = this.file.meta();
    if (meta.transaction < this.#meta.transaction) throw this.file.damaged(this.#meta.transaction % 2);
    this.#free.load(meta);
    this.#meta = meta;
    this.#absent.clear();
  }

  /** Returns a copy of a key's value. */
  get(key: StateKey): Uint8Array | undefined {
    const leaf = this.#absent.has(key) ? null : this.leafOf(key);
    if (leaf === null) return undefined;
    const found = this.find(leaf, key);
    if (typeof found === 'number') return this.value(leaf, found, key);
    this.#absent.add(found.low, found.high);
    return undefined;
  }

  /** Returns the leaf to which a key belongs, or null if the tree is empty. */
  leafOf(key: StateKey): TreePage | null {
    if (this.#meta.entries.depth === 0) return null;
    let at = this.#read(null, 0);
    // Every transaction rewrites the root.
    if (at.page.transaction !== this.#meta.transaction) throw this.file.damaged(at.page.number);
    while (at.height > 1) at = this.#read(at, at.page.search(key));
    return at;
  }

  /** Estimates the share of the entries that are not above a key, as if the children of a page had equal sizes. */
  shareBelow(key: StateKey): number {
    let at = this.leafOf(key);
    if (at === null) return 0;
    let share = (at.page.search(key) + 1) / at.page.count;
    for (; at.parent !== null; at = at.parent) share = (at.indexInParent + share) / at.parent.page.count;
    return share;
  }

  /** The inverse of `shareBelow`. Returns null if the tree is empty. */
  keyAtShare(share: number): StateKey | null {
    if (this.#meta.entries.depth === 0) return null;
    for (let at = this.#read(null, 0), left = share; ;) {
      const { count } = at.page;
      const index = Math.min(Math.floor(left * count), count - 1);
      if (at.height === 1) return this.verifyKey(at, index);
      left = left * count - index;
      at = this.#read(at, index);
    }
  }

  /** Whether a leaf can still be read. Otherwise the caller must search for it again. */
  isCurrent({ meta }: TreePage): boolean {
    return meta === this.#meta && !this.file.isClosed;
  }

  /** Returns the adjacent page of the same height, or null at the end of the tree. Verifies the pages that connect them. */
  sibling({ parent, indexInParent }: TreePage, direction: Direction): TreePage | null {
    if (parent === null) return null;
    const index = indexInParent + direction;
    if (index >= 0 && index < this.#verify(parent).page.count) return this.#verify(this.#read(parent, index));
    const other = this.sibling(this.#verify(parent), direction);
    return other && this.#verify(this.#read(other, direction > 0 ? 0 : other.page.count - 1));
  }

  /** Returns the index of a key in its leaf, whose entry the caller must verify. For an absent key, returns its verified neighbors. */
  find(leaf: TreePage, key: StateKey): number | { readonly low: StateKey; readonly high: StateKey } {
    const index = leaf.page.search(key);
    if (index >= 0 && leaf.page.compare(index, key) === 0) return index;
    return { low: this.verifyKey(leaf, index) ?? '', high: this.verifyKey(leaf, index + 1) ?? LAST_KEY };
  }

  /**
   * Verifies a key and its leaf, and returns the key. An index just outside the leaf stands for the nearest entry of the adjacent
   * leaf, and gives null if there is none. `knownKey` saves decoding the key.
   */
  verifyKey(leaf: TreePage, index: number, knownKey?: StateKey): StateKey | null {
    const { page } = this.#verify(leaf);
    if (index < 0 || index >= page.count) {
      const other = this.sibling(leaf, index < 0 ? -1 : 1);
      return other && this.verifyKey(other, index < 0 ? other.page.count - 1 : 0);
    }
    const overflow = page.overflow(index);
    const key = knownKey ?? page.key(index);
    if (overflow !== null && this.#rememberedKeys.has(idOf(overflow, key)))
      this.file.overflow(this.#meta, overflow, 0);
    else this.#open(page, index, key);
    return key;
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

  /** Verifies a page and its ancestors, with the order of their keys, except for those in `verified`, and adds them to it. */
  verifyOrder(start: TreePage, verified: Set<number>): void {
    for (let at: TreePage | null = start; at !== null && !verified.has(at.page.number); at = at.parent) {
      if (!this.#verify(at).page.isSorted()) throw this.file.damaged(at.page.number);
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

  #verify(at: TreePage): TreePage {
    at.isVerified ||= at.page.isWellFormed() && isInRange(at);
    if (!at.isVerified) throw this.file.damaged(at.page.number);
    return at;
  }

  #read(parent: TreePage | null, indexInParent: number): TreePage {
    const meta = this.#meta;
    const number = parent === null ? meta.entries.root : parent.page.childNumber(indexInParent);
    const height = parent === null ? meta.entries.depth : parent.height - 1;
    const page = this.file.page(meta, number, height === 1, (parent?.page ?? meta).transaction);
    if (this.#free.has(number)) throw this.file.damaged(number);
    return { page, parent, indexInParent, height, meta, isVerified: false };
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
