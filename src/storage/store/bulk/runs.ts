/**
 * The entries of a store during a bulk load (docs/adr/0084-the-first-state-is-built-directly.md). Each checkpoint becomes a sorted run, which
 * costs a tenth of inserting its entries into LMDB. At the end, the writer thread merges the runs into a new data file.
 */
import fs from 'node:fs';
import { hashKey, hashSecret } from '../../../base/key-hash.ts';
import { mergeLayers, withoutDeleted } from '../../../base/merge-layers.ts';
import { stateClosed } from '../backend.ts';
import type { Layered } from '../../../common/byte-map.ts';
import type { WriterDetails } from '../lmdb-messages.ts';
import type { LmdbWriter, Request } from '../lmdb-writer.ts';
import { openValue } from '../sealed-value.ts';
import type { RangeOptions, StateKey } from '../store.ts';
import { mayContain } from './key-filter.ts';
import { RunCursor, type RunIndex, type RunJob } from './run-file.ts';

/** This many runs of one tier are merged into a run of the next, because each run slows down lookups. */
const MERGED_RUNS = 16;
const READ_BYTES = 20 * 1024;

type Entry = [StateKey, Layered];

const RUN_PREFIX = 'run-';

/** Removes the runs that an interrupted load has left in the directory of an environment. */
export function removeRuns(directory: string): void {
  for (const name of fs.readdirSync(directory))
    if (name.startsWith(RUN_PREFIX)) fs.rmSync(`${directory}/${name}`, { force: true });
}

class Run {
  readonly index: RunIndex;
  readonly tier: number;
  /** Shared by all runs. No method leaves it in use. */
  readonly #cursor: RunCursor;
  #file: number | null;

  constructor(index: RunIndex, tier: number, cursor: RunCursor) {
    this.index = index;
    this.tier = tier;
    this.#cursor = cursor;
    this.#file = fs.openSync(index.path, 'r');
  }

  get(key: StateKey): Layered | undefined {
    const block = this.#blockOf(key);
    if (block < 0) return undefined;
    for (const cursor = this.#seek(block); cursor.next();)
      if (cursor.hasKey(key)) return valueAt(cursor, key);
    return undefined;
  }

  *range({ start, end, reverse = false }: RangeOptions): Generator<Entry, undefined> {
    const [first, last] = [Math.max(0, this.#blockOf(start)), this.#blockOf(end)];
    for (let done = 0; done <= last - first; done++) {
      const entries: Entry[] = [];
      for (const cursor = this.#seek(reverse ? last - done : first + done); cursor.next();) {
        const { key } = cursor;
        if (key >= start && key < end) entries.push([key, valueAt(cursor, key)]);
      }
      yield* reverse ? entries.reverse() : entries;
    }
    return undefined;
  }

  /** Freeing a large file is slow, so the thread pool does it. If that fails, the next start removes the file. */
  remove(): void {
    if (this.#file !== null) fs.closeSync(this.#file);
    this.#file = null;
    fs.rm(this.index.path, () => undefined);
  }

  /** The last block whose first key is not above this one, or -1. */
  #blockOf(key: StateKey): number {
    const { keys } = this.index;
    let low = 0;
    for (let high = keys.length; low < high;) {
      const middle = (low + high) >> 1;
      if ((keys[middle] as StateKey) <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #seek(block: number): RunCursor {
    if (this.#file === null) throw stateClosed();
    const { offsets } = this.index;
    return this.#cursor.seek(this.#file, offsets[block] as number, offsets[block + 1] as number);
  }
}

const valueAt = ({ isDeleted, bytes, keyEnd, end }: RunCursor, key: StateKey): Layered =>
  isDeleted ? null : openValue(key, Buffer.from(bytes.subarray(keyEnd, end)));

export class Runs {
  /** True if the next write builds the data file. */
  isEnding = false;
  readonly #directory: string;
  readonly #writer: LmdbWriter;
  readonly #cursor = new RunCursor(READ_BYTES);
  /** From the newest to the oldest. The oldest has what LMDB had before the load. */
  #runs: Run[] = [];
  #lastNumber = 0;
  #isClosed = false;

  constructor(directory: string, writer: LmdbWriter) {
    this.#directory = directory;
    this.#writer = writer;
  }

  /** While this is true, the entries are still in LMDB. */
  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  get bytes(): number {
    return this.#runs.reduce((sum, { index }) => sum + (index.offsets.at(-1) as number), 0);
  }

  get(key: StateKey): Uint8Array | undefined {
    const hash = hashKey(key);
    for (const run of this.#runs) {
      const value = mayContain(run.index.filter, hash) ? run.get(key) : undefined;
      if (value !== undefined) return value ?? undefined;
    }
    return undefined;
  }

  range(options: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    const layers = this.#runs.map((run) => run.range(options));
    return withoutDeleted(mergeLayers(layers, options.reverse ?? false));
  }

  /**
   * Writes the entries that the writer thread has collected. Resolves with true if a new data file has all entries, which the caller must
   * then open. After a failure, the entries must be sent again.
   */
  async write(position: Uint8Array<ArrayBuffer>): Promise<boolean> {
    if (this.#isClosed) throw stateClosed();
    const { isEnding } = this;
    const batch = await this.#create({ from: 'batch', ...this.#nextFile() }, 0);
    const stored = this.isEmpty ? [await this.#create({ from: 'stored', ...this.#nextFile() }, 0)] : [];
    this.#runs = [batch, ...this.#runs, ...stored];
    if (isEnding)
      await this.#request({ type: 'build', directory: this.#directory, runs: pathsOf(this.#runs), position });
    else while (this.#runs[MERGED_RUNS - 1]?.tier === this.#runs[0]?.tier) await this.#merge();
    return isEnding;
  }

  close(): void {
    this.#isClosed = true;
    for (const run of this.#runs.splice(0)) run.remove();
  }

  async #merge(): Promise<void> {
    const runs = this.#runs.slice(0, MERGED_RUNS);
    const entriesMax = runs.reduce((sum, { index }) => sum + index.entries, 0);
    const job = { from: 'merge', runs: pathsOf(runs), entriesMax, ...this.#nextFile() } as const;
    const merged = await this.#create(job, (runs[0] as Run).tier + 1);
    for (const run of this.#runs.splice(0, MERGED_RUNS, merged)) run.remove();
  }

  #nextFile(): Pick<RunJob, 'path' | 'secret'> {
    return { path: `${this.#directory}/${RUN_PREFIX}${++this.#lastNumber}`, secret: hashSecret };
  }

  async #create(job: RunJob, tier: number): Promise<Run> {
    const { run } = await this.#request({ type: 'run', directory: this.#directory, job });
    return new Run(run as RunIndex, tier, this.#cursor);
  }

  #request(request: Request): Promise<WriterDetails> {
    return new Promise((resolve, reject) =>
      this.#writer.request(request, 'cannot write the state', (error, details = {}) =>
        error === null && !this.#isClosed ? resolve(details) : reject(error ?? stateClosed()),
      ),
    );
  }
}

const pathsOf = (runs: readonly Run[]): string[] => runs.map(({ index }) => index.path);
