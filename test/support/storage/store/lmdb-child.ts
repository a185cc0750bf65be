import assert from 'node:assert/strict';
import { isMainThread, parentPort, workerData } from 'node:worker_threads';
import { createPrng } from '#dist/base/prng.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { at, realClock } from './store.ts';
import type { StateKey } from '#dist/storage/store/store.js';

/** Workloads: a checkpoint of `few` keys takes one LMDB transaction, and a checkpoint of `many` takes several. */
export const shapes = {
  few: { writes: 5, keys: 500, valueBytes: 2_000, checkpointBytes: 100_000 },
  many: { writes: 500, keys: 20_000, valueBytes: 60, checkpointBytes: 1_000_000 },
} as const;
export type Shape = keyof typeof shapes;

/** The writes of the entry at `index`: puts and deletes on a key set small enough that most are overwritten later. */
export function writesAt(index: number, shape: Shape): [StateKey, Uint8Array | null][] {
  const { writes, keys, valueBytes } = shapes[shape];
  const prng = createPrng(index);
  return Array.from({ length: writes }, () => {
    const key = `k${prng.below(keys)}`;
    return [key, prng.chance(0.2) ? null : Buffer.from(`${index}:`.padEnd(prng.below(valueBytes), '.'))];
  });
}

/** Writes and checkpoints forever, and reports each durable position. */
function checkpointForEver(directory: string, shape: Shape, report: (index: number) => void): void {
  const { checkpointBytes } = shapes[shape];
  const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1), checkpointBytes });
  store.onCheckpoint = () => report(store.durablePosition.index);
  let { index } = store.position;
  const turn = (): void => {
    if (store.dirtyBytes < 3 * checkpointBytes) {
      index++;
      for (const [key, value] of writesAt(index, shape)) {
        if (value === null) store.delete(key);
        else store.put(key, value);
      }
      store.setLogDurable(index);
      store.advance(at(index));
    }
    setImmediate(turn);
  };
  turn();
}

/** Starts one checkpoint, then either closes the store or leaves it open. */
function checkpointOnce(directory: string, closes: boolean): void {
  const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
  store.advance(at(1));
  store.setLogDurable(1);
  store.checkpoint();
  if (closes) store.close(() => undefined);
}

/** Writes new keys until the disk is full, checks that nothing is lost, and reports the durable position. */
function fillDisk(directory: string, report: (index: number) => void): void {
  const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1), checkpointBytes: 50_000 });
  store.setLogDurable(Infinity);
  let index = 0;
  const turn = (): void => {
    if (store.checkpointError !== null) {
      for (let i = 1; i <= index; i++) assert.equal(store.get(`k${i}`)?.length, 10_000);
      return report(store.durablePosition.index);
    }
    if (store.dirtyBytes < 100_000) {
      index++;
      store.put(`k${index}`, new Uint8Array(10_000));
      store.advance(at(index));
    }
    setImmediate(turn);
  };
  turn();
}

/** The keys and value size of each entry in `fillDiskWithMany`. Its checkpoint needs several transactions. */
export const many = { keys: 4_000, valueBytes: 100 };

/**
 * Like `fillDisk`, but with many small keys per checkpoint, so that the journal fits on the disk and the pages do not.
 */
function fillDiskWithMany(directory: string, report: (index: number) => void): void {
  const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
  store.setLogDurable(Infinity);
  let index = 0;
  const turn = (): void => {
    if (store.checkpointError !== null) return report(store.durablePosition.index);
    if (store.durablePosition.index === index) {
      index++;
      for (let key = 0; key < many.keys; key++) {
        store.put(`k${index}:${String(key)}`, new Uint8Array(many.valueBytes));
      }
      store.advance(at(index));
      store.checkpoint();
    }
    setImmediate(turn);
  };
  turn();
}

/** Runs as a child process (with the directory and mode as arguments) or as a worker thread. */
function run([directory, mode]: readonly string[], report: (index: number) => void): void {
  if (directory === undefined) return;
  if (mode === 'idle') openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
  else if (mode === 'few' || mode === 'many') checkpointForEver(directory, mode, report);
  else if (mode === 'exit')
    checkpointForEver(
      directory,
      'few',
      (index) => index > 500 && setTimeout(() => process.exit(7), 10 + (index % 40)),
    );
  else if (mode === 'full') fillDisk(directory, report);
  else if (mode === 'full of many') fillDiskWithMany(directory, report);
  else checkpointOnce(directory, mode === 'close');
}

parentPort?.on('message', () => process.exit());
if (!isMainThread) run(workerData as string[], (index) => parentPort?.postMessage(index));
else if (process.send !== undefined) run(process.argv.slice(2), (index) => process.send?.(index));
