/**
 * Reads LMDB's list of free pages from the data file. The list is a B+ tree whose keys are the transactions that freed them. Each
 * value is an array of i64: a count, then that many items. An item is a page number, 0 for nothing, or the negated length of a
 * run of pages that starts at the next item. All numbers are little-endian.
 */
import type { Meta } from './lmdb-layout.ts';
import type { PageFile } from './lmdb-page-file.ts';
import { readInt64, viewOf, type Page } from './lmdb-page.ts';

const ITEM_BYTES = 8;
const META_PAGES = 2;

/** Runs of consecutive pages: the first page of each, followed by its length. */
type Runs = number[];

/** The free pages of one state of a file. They hold older copies of pages, which pass every other check. */
export class FreePages {
  readonly #file: PageFile;
  /** The values of the list, keyed by where and when they were written. */
  #values = new Map<string, Runs>();
  /** How often each page is listed. */
  #counts = new Uint8Array(0);

  constructor(file: PageFile) {
    this.#file = file;
  }

  has(number: number): boolean {
    return number < this.#counts.length && this.#counts[number] !== 0;
  }

  /** Switches to another state, and decodes only the values that have changed. Throws `STORE_DAMAGED`. */
  load(meta: Meta): this {
    const values = new Map<string, Runs>();
    for (const leaf of this.#leaves(meta, meta.free.root, meta.free.depth)) {
      for (let index = 0; index < leaf.count; index++) {
        const overflow = leaf.overflow(index);
        const id =
          overflow === null ? `${leaf.transaction} ${leaf.number} ${index}` : Object.values(overflow).join();
        values.set(id, this.#values.get(id) ?? this.#runsOf(meta, leaf, index));
      }
    }
    for (const [id, runs] of this.#values) if (!values.has(id)) this.#count(runs, -1);
    for (const [id, runs] of values) if (!this.#values.has(id)) this.#count(runs, 1);
    this.#values = values;
    return this;
  }

  /** The number of pages that the next transaction can reuse if no reader needs them: all but those that the last one has freed. */
  reusable(meta: Meta): number {
    let pages = 0;
    for (const leaf of this.#leaves(meta, meta.free.root, meta.free.depth)) {
      for (let index = 0; index < leaf.count; index++) {
        const freedBy = readInt64(viewOf(Buffer.from(leaf.key(index), 'latin1')), 0);
        const runs = freedBy < meta.transaction ? this.#runsOf(meta, leaf, index) : [];
        for (let at = 1; at < runs.length; at += 2) pages += runs[at] as number;
      }
    }
    return pages;
  }

  /** Whether the file has all pages in use. LMDB does not write a page that one transaction both allocates and frees. */
  coverMissingPages({ pageSize, lastPage }: Meta): boolean {
    for (let number = Math.floor(this.#file.bytes / pageSize); number <= lastPage; number++)
      if (!this.has(number)) return false;
    return true;
  }

  *#leaves(meta: Meta, number: number, depth: number): Generator<Page, void> {
    if (depth === 0) return;
    const page = this.#file.page(meta, number, depth === 1, meta.transaction);
    if (!page.isWellFormed()) throw this.#file.damaged(number);
    if (page.isLeaf) return yield page;
    for (let index = 0; index < page.count; index++)
      yield* this.#leaves(meta, page.childNumber(index), depth - 1);
  }

  #runsOf(meta: Meta, leaf: Page, index: number): Runs {
    const overflow = leaf.overflow(index);
    const items = viewOf(overflow === null ? leaf.value(index) : this.#file.overflow(meta, overflow));
    const capacity = leaf.valueBytes(index) / ITEM_BYTES - 1;
    const count = capacity < 0 ? -1 : readInt64(items, 0);
    if (count < 0 || count > capacity) throw this.#file.damaged(leaf.number);
    const runs: Runs = [];
    for (let at = 1; at <= count; at++) {
      const item = readInt64(items, ITEM_BYTES * at);
      if (item === 0 || (item < 0 && at === count)) continue;
      const first = item < 0 ? readInt64(items, ITEM_BYTES * ++at) : item;
      const length = item < 0 ? -item : 1;
      if (first < META_PAGES || first + length > meta.lastPage + 1) throw this.#file.damaged(leaf.number);
      runs.push(first, length);
    }
    return runs;
  }

  #count(runs: Runs, change: 1 | -1): void {
    for (let at = 0; at < runs.length; at += 2) {
      const first = runs[at] as number;
      const end = first + (runs[at + 1] as number);
      if (end > this.#counts.length) {
        const counts = new Uint8Array(2 * end);
        counts.set(this.#counts);
        this.#counts = counts;
      }
      for (let number = first; number < end; number++) (this.#counts[number] as number) += change;
    }
  }
}
