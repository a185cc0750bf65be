import assert from 'node:assert/strict';
import type { Clock } from '#dist/base/clock.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import { recordBytes, writeRecord } from '#dist/storage/store/batch-format.js';
import type { Layered } from '#dist/common/byte-map.js';
import { SnapshotEncoder } from '#dist/storage/store/snapshot-format.js';
import type {
  Position,
  RangeOptions,
  StateKey,
  Store,
  StoreInstall,
  StoreOptions,
  StoreSnapshot,
} from '#dist/storage/store/store.js';

export const realClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, callback) {
    const handle = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(handle) };
  },
  defer: (callback) => void setImmediate(callback),
  nextTurn: (callback) => void setImmediate(callback),
};

/** Virtual time. `startIncarnation` returns the clock of a new process, and cancels the timers of the previous one. */
export function virtualTime(): { readonly scheduler: Scheduler; readonly startIncarnation: () => Clock } {
  const scheduler = new Scheduler();
  let incarnation = 0;
  const startIncarnation = (): Clock => {
    incarnation++;
    const own = incarnation;
    const schedule = (delayMs: number, callback: () => void) =>
      scheduler.schedule(delayMs, () => own === incarnation && callback());
    return {
      monotonicMs: () => scheduler.nowMs,
      wallMs: () => scheduler.nowMs,
      setTimer: schedule,
      defer: (callback) => void schedule(0, callback),
      nextTurn: (callback) => void schedule(0, callback),
    };
  };
  return { scheduler, startIncarnation };
}

/** One backend on one disk, across several incarnations of the process that uses it. */
export interface Harness {
  readonly clock: Clock;
  open(options: Omit<StoreOptions, 'clock' | 'prng'>): Store;
  /** Runs pending work until the condition holds. */
  until(condition: () => boolean): Promise<void>;
  /** Simulates a crash: open stores stop working, and the next `open` finds only what is on disk. */
  crash(): Promise<void>;
  dispose(): Promise<void>;
}
/** Encodes entries as described in batch-format.ts. */
export function encoded(entries: readonly [StateKey, Layered][]): Buffer {
  const target = Buffer.alloc(entries.reduce((sum, entry) => sum + recordBytes(...entry), 0));
  let offset = 0;
  for (const entry of entries) offset = writeRecord(target, offset, ...entry);
  assert.equal(offset, target.length);
  return target;
}

export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
export const text = (value: Uint8Array | undefined): string | undefined =>
  value === undefined ? undefined : Buffer.from(value).toString('latin1');
export const at = (index: number): Position => ({ index, term: 1 + (index >> 3), stampMs: index * 1.5 });
export const everything: RangeOptions = { start: '', end: '\u0100' };
export const contents = (
  store: Pick<Store, 'range'>,
  options: RangeOptions = everything,
): [string, string][] =>
  [...store.range(options)].map(([key, value]) => [key, Buffer.from(value).toString('latin1')]);
/** Applies the writes, advances to `index`, and waits for the checkpoint. */
export async function checkpointAt(
  { until }: Pick<Harness, 'until'>,
  store: Store,
  index: number,
  writes: Record<string, string>,
): Promise<void> {
  for (const [key, value] of Object.entries(writes)) store.put(key, bytes(value));
  store.advance(at(index));
  store.setLogDurable(index);
  store.checkpoint();
  await until(() => store.durablePosition.index === index);
}

export const drain = (snapshot: StoreSnapshot): Uint8Array[] => {
  const chunks: Uint8Array[] = [];
  for (let chunk = snapshot.next(); chunk !== null; chunk = snapshot.next()) chunks.push(chunk);
  return chunks;
};

/** Stages the chunks and returns the first error, or null. */
export async function stage(
  { until }: Pick<Harness, 'until'>,
  install: StoreInstall,
  chunks: readonly Uint8Array[],
): Promise<Error | null> {
  const call = async (begin: (done: (error: Error | null) => void) => void): Promise<Error | null> => {
    let result: Error | null | undefined;
    begin((error) => (result = error));
    assert.equal(result, undefined, 'the callback is not called synchronously');
    await until(() => result !== undefined);
    return result ?? null;
  };
  for (const chunk of chunks) {
    try {
      const error = await call((done) => install.write(chunk, done));
      if (error !== null) return error;
    } catch (error) {
      return error as Error;
    }
  }
  return call((done) => install.finish(done));
}

export async function installed(
  harness: Pick<Harness, 'until'>,
  store: Store,
  position: Position,
  chunks: readonly Uint8Array[],
): Promise<void> {
  const install = store.beginInstall(position);
  assert.equal(await stage(harness, install, chunks), null);
  install.commit();
}

export const snapshotOf = (position: Position, entries: Record<string, string>): Uint8Array[] => {
  const pairs = Object.entries(entries).sort(([a], [b]) => (a < b ? -1 : 1));
  const encoder = new SnapshotEncoder(
    position,
    pairs.map(([k, v]): [string, Uint8Array] => [k, bytes(v)]).values(),
    64,
  );
  const chunks: Uint8Array[] = [];
  for (let chunk = encoder.next(); chunk !== null; chunk = encoder.next()) chunks.push(chunk);
  return chunks;
};
