/** What the writer thread does with the runs of a bulk load. */
import fs from 'node:fs';
import { sortedRecords, type StoredRecord } from '../batch-format.ts';
import { EnvWriter } from '../env-writer.ts';
import type { Env } from '../lmdb-env.ts';
import { openValue } from '../sealed-value.ts';
import { RunCursor, RunWriter, type RunIndex, type RunJob } from './run-file.ts';
import { TreeBuilder } from './tree-builder.ts';

const READ_BYTES = 128 * 1024;
/** The entries that `TreeBuilder` refuses go to LMDB in batches of this size. */
const BATCH_BYTES = 1024 * 1024;

export function writeRun(
  job: RunJob,
  batch: readonly Uint8Array[],
  stored: () => readonly StoredRecord[],
): RunIndex {
  if (job.from === 'merge') {
    using merged = new RunWriter(job.path, job.entriesMax, job.secret);
    using merge = new RunMerge(job.runs);
    for (let entry; (entry = merge.next()) !== null;) merged.copy(entry);
    return merged.finish();
  }
  const records = job.from === 'batch' ? sortedRecords(batch) : stored();
  using run = new RunWriter(job.path, records.length, job.secret);
  for (const record of records) run.add(record);
  return run.finish();
}

/** Creates a durable environment in an empty directory, with the entries of the runs. They are given from the newest to the oldest. */
export async function buildEnv(
  directory: string,
  runs: readonly string[],
  position: Uint8Array,
  openEnv: (directory: string) => Env,
): Promise<void> {
  await openEnv(directory).close();
  const rest = buildTree(directory, runs);
  const env = new EnvWriter(directory, openEnv(directory));
  try {
    using entries = new RunMerge([rest]);
    for (let batch; (batch = nextBatch(entries)).length > 0;) await env.writeInParts(batch, null);
    await env.write([], position);
  } finally {
    await env.close();
  }
}

/** Returns the path of a run with the entries that remain to be written. */
function buildTree(directory: string, runs: readonly string[]): string {
  using tree = new TreeBuilder(directory);
  using rest = new RunWriter(`${directory}/rest`, 0, [0, 0]);
  using merge = new RunMerge(runs);
  for (let entry; (entry = merge.next()) !== null;)
    if (!entry.isDeleted && !tree.add(entry)) rest.copy(entry);
  tree.finish();
  return rest.finish().path;
}

function nextBatch(entries: RunMerge): StoredRecord[] {
  const batch: StoredRecord[] = [];
  for (
    let bytes = 0, entry;
    bytes < BATCH_BYTES && (entry = entries.next()) !== null;
    bytes += entry.end - entry.start
  ) {
    const { key } = entry;
    batch.push({ key, value: openValue(key, Buffer.from(entry.bytes.subarray(entry.keyEnd, entry.end))) });
  }
  return batch;
}

interface Input {
  readonly cursor: RunCursor;
  /** 0 for the newest run. */
  readonly age: number;
}

/** Returns each key of some runs once, in order, with its entry in the newest of them. */
class RunMerge implements Disposable {
  readonly #files: number[] = [];
  /** The runs that have entries left, in the order of their keys and then of their ages. */
  readonly #inputs: Input[] = [];
  #current: Input | undefined;

  constructor(paths: readonly string[]) {
    try {
      for (const [age, path] of paths.entries()) {
        const file = fs.openSync(path, 'r');
        this.#files.push(file);
        this.#advance({ cursor: new RunCursor(READ_BYTES).seek(file, 0, fs.fstatSync(file).size), age });
      }
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  /** The result is valid until the next call. */
  next(): RunCursor | null {
    const inputs = this.#inputs;
    if (this.#current !== undefined) this.#advance(this.#current);
    const cursor = (this.#current = inputs.pop())?.cursor;
    if (cursor === undefined) return null;
    while (inputs.at(-1)?.cursor.compare(cursor) === 0) this.#advance(inputs.pop() as Input);
    return cursor;
  }

  [Symbol.dispose](): void {
    for (const file of this.#files) fs.closeSync(file);
  }

  /** The first input is at the end of the array. */
  #advance(input: Input): void {
    if (!input.cursor.next()) return;
    const inputs = this.#inputs;
    let low = 0;
    for (let high = inputs.length; low < high;) {
      const middle = (low + high) >> 1;
      const other = inputs[middle] as Input;
      if ((input.cursor.compare(other.cursor) || input.age - other.age) < 0) low = middle + 1;
      else high = middle;
    }
    for (let at = inputs.length; at > low; at--) inputs[at] = inputs[at - 1] as Input;
    inputs[low] = input;
  }
}
