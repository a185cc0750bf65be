import { OverflowList, type OverflowFile } from './overflow-file.ts';

/** The approximate memory of the items that are sorted at once. */
const RUN_BYTES = 4 * 1024 * 1024;
/** The merge holds one chunk of each run. */
const CHUNKS_PER_RUN = 256;
const ITEM_OVERHEAD_BYTES = 40;

type Sortable = string | bigint;

/** Sorts small items that need not fit in memory together. Whenever enough have collected, they are sorted and written to a file, as a run. */
export class MergeSort<T extends Sortable> {
  readonly #file: OverflowFile;
  readonly #runBytes: number;
  readonly #runs: Iterable<T>[] = [];
  #items: T[] = [];
  #bytes = 0;

  constructor(file: OverflowFile, runBytes = RUN_BYTES) {
    this.#file = file;
    this.#runBytes = runBytes;
  }

  /** Throws if the file cannot be written. No item is lost then. */
  add(items: readonly T[]): void {
    for (const item of items) {
      this.#items.push(item);
      this.#bytes += bytesOf(item);
    }
    if (this.#bytes >= this.#runBytes) this.#endRun();
  }

  /** Removes all items, and returns them in ascending order, without repetitions. */
  *take(): Generator<T, void> {
    const runs = [...this.#runs.splice(0), this.#items.sort(compare)];
    [this.#items, this.#bytes] = [[], 0];
    let previous: T | undefined;
    for (const item of merged(runs)) if (item !== previous) yield (previous = item);
  }

  #endRun(): void {
    const run = new OverflowList<T>(this.#file);
    let bytes = 0;
    for (const item of this.#items.sort(compare)) {
      run.push(item);
      if ((bytes += bytesOf(item)) < this.#runBytes / CHUNKS_PER_RUN) continue;
      run.spill();
      bytes = 0;
    }
    run.spill();
    this.#runs.push(run);
    [this.#items, this.#bytes] = [[], 0];
  }
}

const bytesOf = (item: Sortable): number =>
  ITEM_OVERHEAD_BYTES + (typeof item === 'string' ? item.length : 0);

const compare = <T extends Sortable>(a: T, b: T): number => (a < b ? -1 : Number(a > b));

function merged<T extends Sortable>(runs: readonly Iterable<T>[]): Iterable<T> {
  if (runs.length === 1) return runs[0] as Iterable<T>;
  const half = runs.length >> 1;
  return mergedPair(merged(runs.slice(0, half)), merged(runs.slice(half)));
}

function* mergedPair<T extends Sortable>(first: Iterable<T>, second: Iterable<T>): Generator<T, void> {
  const others = second[Symbol.iterator]();
  let other = others.next();
  for (const item of first) {
    for (; other.done !== true && other.value < item; other = others.next()) yield other.value;
    yield item;
  }
  for (; other.done !== true; other = others.next()) yield other.value;
}
