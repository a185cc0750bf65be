/**
 * A stable merge sort in bounded memory. Items that do not fit are sorted in runs, which go to a temporary list. That list is never
 * committed, so its pages are spilled and removed like those of a failed request (`working-set.ts`).
 */
import { encodeText, Reader } from '../../api/redis/encoding.ts';
import { appendAll, type Collection } from './collection.ts';
import { ENTRY_OVERHEAD_BYTES } from '../pages/node.ts';
import { decodeScore, encodeScore, SCORE_BYTES } from './scores.ts';
import type { Tree } from './tree.ts';
import { costOfSorting } from './work.ts';

/** Items are ordered by score, and then by text. */
export interface Item {
  readonly score: number;
  readonly text: string;
  readonly value: string;
}

/** The share of the working set that the items in memory can take. */
const BUFFER_SHARE = 1 / 2;
/** The merge reads about this much of a run at a time. */
const CHUNK_BYTES = 16 * 1024;
/** If only the first items are wanted, the others are dropped once there are this many. */
const SURPLUS_MIN = 1_024;

export const compareItems = (a: Item, b: Item): number =>
  a.score === b.score ? (a.text < b.text ? -1 : Number(a.text > b.text)) : a.score < b.score ? -1 : 1;

const textBytesOf = ({ text, value }: Item): number => text.length + value.length;

export class Sorter {
  readonly #scratch: Collection;
  readonly #isDescending: boolean;
  readonly #countMax: number;
  readonly #runs: Run[] = [];
  #items: Item[] = [];
  #textBytes = 0;

  /** `scratch` is an empty list. A descending order is the reverse of the ascending one. Only the first `countMax` items are kept. */
  constructor(scratch: Collection, isDescending = false, countMax = Infinity) {
    this.#scratch = scratch;
    this.#isDescending = isDescending;
    this.#countMax = countMax;
    scratch.work.memory.use(BUFFER_SHARE * scratch.workingSetBytes);
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#textBytes += textBytesOf(item);
    if (this.#fullness < 1 && this.#items.length < 2 * this.#countMax + SURPLUS_MIN) return;
    this.#sort();
    if (this.#fullness > 1 / 2) this.#endRun();
  }

  /** Visits the items in order. Call this once, after the last `add`. */
  drain(visit: (item: Item) => void): void {
    this.#sort();
    if (this.#runs.length === 0) {
      const items = this.#isDescending ? this.#items.reverse() : this.#items;
      this.#items = [];
      return items.forEach((item) => visit(item));
    }
    this.#endRun();
    const runs = this.#isDescending ? this.#runs.reverse() : this.#runs;
    const sign = this.#isDescending ? -1 : 1;
    for (let left = this.#countMax; left > 0; left--) {
      let first: Run | null = null;
      for (const run of runs)
        if (
          run.head !== undefined &&
          (first === null || sign * compareItems(run.head, first.head as Item) < 0)
        )
          first = run;
      if (first === null) return;
      this.#scratch.work.charge(runs.length);
      visit(first.take());
    }
  }

  get #fullness(): number {
    const bytes = this.#textBytes + 2 * ENTRY_OVERHEAD_BYTES * this.#items.length;
    return bytes / (BUFFER_SHARE * this.#scratch.workingSetBytes);
  }

  /** Puts the items in memory in ascending order, and drops those that cannot be among the wanted ones. */
  #sort(): void {
    const { work } = this.#scratch;
    work.charge(costOfSorting(this.#items.length, this.#textBytes));
    const items = this.#items.sort(work.pulsing(compareItems));
    if (items.length <= this.#countMax) return;
    this.#items = this.#isDescending
      ? items.slice(items.length - this.#countMax)
      : items.slice(0, this.#countMax);
    this.#textBytes = this.#items.reduce((sum, item) => sum + textBytesOf(item), 0);
  }

  #endRun(): void {
    const [list] = this.#scratch.trees;
    const from = list.count;
    const items = this.#isDescending ? this.#items.reverse() : this.#items;
    appendAll(list, (add) => {
      for (const { score, text, value } of items) add('', encodeScore(score) + encodeText(text) + value);
    });
    this.#runs.push(new Run(list, from, list.count));
    this.#items = [];
    this.#textBytes = 0;
  }
}

/** A sorted part of the temporary list, and the position that the merge has reached in it. */
class Run {
  readonly #list: Tree;
  #from: number;
  readonly #to: number;
  /** The next items, the first one last. */
  #chunk: Item[] = [];

  constructor(list: Tree, from: number, to: number) {
    this.#list = list;
    this.#from = from;
    this.#to = to;
  }

  /** Undefined at the end. */
  get head(): Item | undefined {
    if (this.#chunk.length === 0 && this.#from < this.#to) this.#read();
    return this.#chunk[this.#chunk.length - 1];
  }

  take(): Item {
    return this.#chunk.pop() as Item;
  }

  #read(): void {
    let bytes = 0;
    this.#list.scan(this.#from, this.#to, false, (_key, stored) => {
      const reader = new Reader(stored.slice(SCORE_BYTES));
      const text = reader.text();
      this.#chunk.push({ score: decodeScore(stored), text, value: reader.rest() });
      return (bytes += stored.length) < CHUNK_BYTES;
    });
    this.#from += this.#chunk.reverse().length;
  }
}
