import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { LogCompaction } from './log-compaction.ts';

test("a checkpoint is forced when the store's dirty bytes exceed the replica's limit, or a restart would take long", () => {
  let checkpoints = 0;
  const checkpoint = (): number => ++checkpoints;
  const at = (dirtyBytes: number, replayMs = 0): ConstructorParameters<typeof LogCompaction>[0] =>
    ({
      node: { logBytes: 0, indexFromEnd: () => 2 },
      store: { dirtyBytes, checkpoint, position: { index: 1 }, durablePosition: { index: 0 } },
      wal: { wantedCut: null },
      machine: { replayMs },
      prng: createPrng(1),
      options: { logBytesMax: 100, dirtyBytesMax: 100 },
    }) as unknown as ConstructorParameters<typeof LogCompaction>[0];
  new LogCompaction(at(100)).run(Infinity);
  assert.equal(checkpoints, 0);
  new LogCompaction(at(101)).run(Infinity);
  assert.equal(checkpoints, 1);
  const busy = new LogCompaction(at(0, 60_000));
  assert(busy.isDue);
  busy.run(Infinity);
  assert.equal(checkpoints, 2);
});

test('an idle server compacts a log that it would keep under load', () => {
  const cuts: number[] = [];
  const at = (logBytes: number, dirty: number): ConstructorParameters<typeof LogCompaction>[0] =>
    ({
      node: {
        logBytes,
        firstIndex: 1,
        progress: () => [],
        indexFromEnd: (bytes: number) => logBytes + dirty - bytes + 1,
        termAt: () => 1,
        compact: (index: number) => cuts.push(index),
      },
      // The store's byte counts do not include state that is kept only in memory.
      store: {
        dirtyBytes: 0,
        bytesOnDisk: 0,
        position: { index: logBytes + dirty },
        durablePosition: { index: logBytes },
      },
      wal: { wantedCut: null, compact: () => undefined },
      machine: {},
      prng: createPrng(1),
      options: { logBytesMax: 100, dirtyBytesMax: 100 },
    }) as unknown as ConstructorParameters<typeof LogCompaction>[0];
  new LogCompaction(at(70, 1)).run(Infinity);
  new LogCompaction(at(25, 0)).run(Infinity);
  assert.deepEqual(cuts, []);
  assert.deepEqual(
    [25, 26].map((bytes) => new LogCompaction(at(bytes, 0)).isDue),
    [false, true],
    'a smaller log needs no compaction check',
  );
  new LogCompaction(at(70, 0)).run(Infinity);
  assert.deepEqual(cuts, [57.5], 'the last 12.5 are kept');
});

test("an idle or nearly idle server limits its log to a share of the state's size, with a minimum and a maximum", () => {
  const MIB = 1024 * 1024;
  const leftOf = (logBytes: number, stateBytes: number, dirtyBytes = 0): number => {
    let left = logBytes;
    new LogCompaction({
      node: {
        logBytes,
        firstIndex: 1,
        progress: () => [],
        indexFromEnd: (bytes: number) => logBytes - bytes + 1,
        termAt: () => 1,
        compact: (index: number) => (left -= index),
      },
      store: {
        dirtyBytes: 0,
        bytesOnDisk: stateBytes,
        position: { index: logBytes },
        durablePosition: { index: logBytes - dirtyBytes },
      },
      wal: { wantedCut: null, compact: () => undefined },
      machine: {},
      prng: createPrng(1),
      options: { logBytesMax: 192 * MIB, dirtyBytesMax: 100 },
    } as unknown as ConstructorParameters<typeof LogCompaction>[0]).run(Infinity);
    return left / MIB;
  };
  assert.deepEqual([leftOf(4 * MIB, MIB), leftOf(5 * MIB, MIB)], [4, 2]);
  assert.deepEqual([leftOf(30 * MIB, 240 * MIB), leftOf(31 * MIB, 240 * MIB)], [30, 15]);
  assert.deepEqual(
    [leftOf(5 * MIB, MIB, MIB / 2), leftOf(5 * MIB, MIB, MIB)],
    [2, 5],
    'under light and under heavier load',
  );
  assert.deepEqual([leftOf(48 * MIB, 1_000 * MIB), leftOf(49 * MIB, 1_000 * MIB)], [48, 24]);
});

test('the compaction threshold varies randomly but never exceeds the limit', () => {
  const node = {
    logBytes: 0,
    firstIndex: 1,
    progress: () => [],
    indexFromEnd: (bytes: number) => node.logBytes - bytes + 1,
    termAt: () => 1,
    compact: (index: number) => {
      lengths.push(node.logBytes);
      node.logBytes -= index;
    },
  };
  const lengths: number[] = [];
  const compaction = new LogCompaction({
    node,
    store: { dirtyBytes: 1, bytesOnDisk: 0, position: { index: 0 }, durablePosition: { index: Infinity } },
    wal: { wantedCut: null, compact: () => undefined },
    machine: {},
    prng: createPrng(1),
    options: { logBytesMax: 1_000, dirtyBytesMax: 100 },
  } as unknown as ConstructorParameters<typeof LogCompaction>[0]);
  for (let i = 0; i < 20_000; i++) {
    node.logBytes++;
    compaction.run(Infinity);
  }
  assert.ok(lengths.every((length) => length >= 750 && length <= 1_001));
  assert.ok(new Set(lengths).size > lengths.length / 2);
});

test('a log that conserves disk space is compacted as soon as the state allows, and stays in memory', () => {
  const stepsAt = (applied: number, durable: number): string[] => {
    const steps: string[] = [];
    const compaction = new LogCompaction({
      node: { logBytes: 0, termAt: () => 3, indexFromEnd: () => 1, compact: () => steps.push('memory') },
      store: {
        ...{ dirtyBytes: 0, bytesOnDisk: 0, checkpoint: () => steps.push('checkpoint') },
        ...{ position: { index: applied }, durablePosition: { index: durable } },
      },
      wal: { wantedCut: 10, compact: (index: number, term: number) => steps.push(`disk ${index} ${term}`) },
      machine: {},
      prng: createPrng(1),
      options: { logBytesMax: 1_000, dirtyBytesMax: 100 },
    } as unknown as ConstructorParameters<typeof LogCompaction>[0]);
    if (compaction.isDue) compaction.run(Infinity);
    return steps;
  };
  assert.deepEqual([stepsAt(9, 0), stepsAt(10, 9), stepsAt(12, 10)], [[], ['checkpoint'], ['disk 10 3']]);
});

test('trimming frees the log on disk up to the durable state, except what a continuous backup can still read', () => {
  const cutOf = (archivedIndex: number | null): number[] => {
    const cuts: number[] = [];
    new LogCompaction({
      node: { firstIndex: 21, termAt: () => 3 },
      store: { position: { index: 100 }, durablePosition: { index: 90 } },
      wal: { compact: (index: number) => cuts.push(index) },
      machine: { archived: archivedIndex === null ? null : { index: archivedIndex } },
      prng: createPrng(1),
      options: { logBytesMax: 1_000 },
    } as unknown as ConstructorParameters<typeof LogCompaction>[0]).trim();
    return cuts;
  };
  assert.deepEqual([null, 19, 20, 50, 95].flatMap(cutOf), [90, 90, 20, 50, 90]);
});

test('the log keeps what a continuous backup lacks, but only within its limit', () => {
  const cutOf = (logBytes: number, archivedIndex: number): number | undefined => {
    let cut: number | undefined;
    const position = { index: 1_000 };
    const parts = {
      node: {
        logBytes,
        firstIndex: 501,
        progress: () => [],
        indexFromEnd: () => 991,
        termAt: () => 1,
        compact: (index: number) => (cut = index),
      },
      store: { dirtyBytes: 0, bytesOnDisk: 0, position, durablePosition: position },
      wal: { wantedCut: null, compact: () => undefined },
      machine: { archived: { index: archivedIndex } },
      prng: createPrng(1),
      options: { logBytesMax: 100, dirtyBytesMax: 100 },
    };
    new LogCompaction(parts as unknown as ConstructorParameters<typeof LogCompaction>[0]).run(Infinity);
    return cut;
  };
  assert.deepEqual([cutOf(100, 700), cutOf(101, 700), cutOf(100, 500)], [700, 700, undefined]);
  assert.deepEqual([cutOf(101, 500), cutOf(100, 499)], [990, 990]);
});
