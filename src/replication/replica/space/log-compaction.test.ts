import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { LogCompaction } from './log-compaction.ts';

const MIB = 1024 * 1024;

/** A server whose entries have one byte each. By default, all are applied and in the durable state. */
function serverWith(change: {
  last: number;
  first?: number;
  applied?: number;
  durable?: number;
  logBytesMax?: number;
  stateBytes?: number;
  dirtyBytes?: number;
  replayMs?: number;
  wantedCut?: number;
  logFitsDisk?: boolean;
  hasCache?: boolean;
  usableBytes?: number;
  refusal?: string;
  archived?: number;
  slowest?: number;
  spareBytes?: number;
  follower?: { matchIndex: number; recentActive: boolean };
  snapshot?: { index: number; bytes: number };
}) {
  const {
    last,
    first = 1,
    applied = last,
    durable = applied,
    logBytesMax = 800,
    follower,
    archived,
  } = change;
  const steps: (number | 'checkpoint')[] = [];
  const node = {
    firstIndex: first,
    lastIndex: last,
    cachedBytes: Infinity,
    progress: () => (follower === undefined ? [] : [{ member: 2, ...follower }]),
    termAt: () => 1,
    evict: (bytes: number) => (node.cachedBytes = bytes),
    compact: (index: number) => (node.firstIndex = index + 1),
  };
  const store = {
    dirtyBytes: change.dirtyBytes ?? 0,
    bytesOnDisk: change.stateBytes ?? 0,
    position: { index: applied },
    durablePosition: { index: durable },
    checkpoint: () => steps.push('checkpoint'),
  };
  const compaction = new LogCompaction({
    node,
    store,
    wal: {
      wantedCut: change.wantedCut ?? null,
      compact: (index: number) => steps.push(index),
      entries: {
        bytesAfter: (index: number) => node.lastIndex - index,
        indexBefore: (bytes: number) => node.lastIndex - bytes,
      },
    },
    space: { refusal: change.refusal ?? '' },
    reserve: () => ({
      isConserving: change.wantedCut !== undefined,
      usableBytes: change.usableBytes ?? Infinity,
      spareBytes: change.spareBytes ?? Infinity,
      reserveBytes: 400,
    }),
    slowest: { keptAfter: () => change.slowest ?? Infinity },
    snapshots: { sentTo: () => change.snapshot },
    machine: {
      space: { hasCache: change.hasCache },
      replayMs: change.replayMs,
      archived: archived === undefined ? null : { index: archived },
    },
    prng: createPrng(1),
    options: { logBytesMax, logFitsDisk: change.logFitsDisk, dirtyBytesMax: 100 },
  } as never);
  return { compaction, node, store, steps };
}

/** Returns the checkpoints and the indexes of the compactions. */
function stepsOf(change: Parameters<typeof serverWith>[0], call: 'run' | 'trim' = 'run') {
  const { compaction, steps } = serverWith(change);
  compaction[call]();
  return steps;
}

test("a checkpoint is forced when the store's dirty bytes exceed the replica's limit, or a restart would take long", () => {
  assert.deepEqual(stepsOf({ last: 1, dirtyBytes: 100 }), []);
  assert.deepEqual(stepsOf({ last: 1, dirtyBytes: 101 }), ['checkpoint']);
  assert.deepEqual(stepsOf({ last: 1, replayMs: 60_000 }), ['checkpoint']);
});

test('a follower or a continuous backup lags once it needs a noticeable part of the log', () => {
  const lags = (change: Partial<Parameters<typeof serverWith>[0]>): boolean =>
    serverWith({ last: 100, ...change }).compaction.hasLaggingReader;
  const follower = (matchIndex: number) => ({ follower: { matchIndex, recentActive: false } });
  assert.deepEqual([{}, follower(90), { archived: 90 }].map(lags), [false, false, false]);
  assert.deepEqual([follower(70), { archived: 70 }].map(lags), [true, true]);
});

test('only the end of the log stays in memory, however large its limit is', () => {
  const { compaction, node } = serverWith({ last: 1, logBytesMax: 16_384 * MIB });
  compaction.evict();
  assert.equal(node.cachedBytes, 4 * MIB);
});

test('compaction never passes the durable state, and requests a checkpoint if that is too far behind', () => {
  assert.deepEqual(stepsOf({ last: 1_000, durable: 950 }), [900]);
  assert.deepEqual(stepsOf({ last: 1_000, durable: 500 }), [500]);
  assert.deepEqual(stepsOf({ last: 1_000, durable: 0 }), ['checkpoint']);
});

test('a small disk lowers the default limit of the log, but not a configured one', () => {
  const busy = { last: 500, durable: 490, usableBytes: 3_200 };
  assert.deepEqual(stepsOf({ ...busy, logFitsDisk: true }), [450]);
  assert.deepEqual(stepsOf(busy), []);
});

test('the default log of a cache follows the size of the state, unless a follower needs more', () => {
  const busy = { last: 60 * MIB, durable: 58 * MIB, logBytesMax: 192 * MIB, stateBytes: 128 * MIB };
  const cache = { ...busy, hasCache: true, logFitsDisk: true };
  assert.deepEqual(stepsOf(cache), [56 * MIB]);
  assert.deepEqual(stepsOf({ ...cache, follower: { matchIndex: MIB, recentActive: false } }), [MIB]);
  for (const other of [{ hasCache: false }, { logFitsDisk: false }, { stateBytes: 1_024 * MIB }])
    assert.deepEqual(stepsOf({ ...cache, ...other }), []);
});

test('an idle server compacts a log that it would keep under load', () => {
  assert.deepEqual(stepsOf({ last: 500, durable: 490 }), []);
  assert.deepEqual(stepsOf({ last: 200 }), []);
  assert.deepEqual(stepsOf({ last: 500 }), [400]);
});

test("an idle or nearly idle server limits its log to a share of the state's size, with a minimum and a maximum", () => {
  const leftOf = (log: number, state: number, dirty = 0): number => {
    const sizes = { last: log * MIB, durable: (log - dirty) * MIB, stateBytes: state * MIB };
    const { compaction } = serverWith({ ...sizes, logBytesMax: 192 * MIB });
    compaction.run();
    return compaction.logBytes / MIB;
  };
  assert.deepEqual([leftOf(4, 1), leftOf(5, 1)], [4, 2]);
  assert.deepEqual([leftOf(30, 240), leftOf(31, 240)], [30, 15]);
  assert.deepEqual([leftOf(5, 1, 0.5), leftOf(5, 1, 1)], [2, 5], 'under light and under heavier load');
  assert.deepEqual([leftOf(48, 1_000), leftOf(49, 1_000)], [48, 24]);
});

test('the compaction threshold varies randomly but never exceeds the limit', () => {
  const { compaction, node, store } = serverWith({ last: 10 });
  const sizes: number[] = [];
  while (sizes.length < 20) {
    store.position.index = ++node.lastIndex;
    store.durablePosition.index = node.lastIndex - 10;
    const before = compaction.logBytes;
    compaction.run();
    if (compaction.logBytes < before) sizes.push(before);
  }
  assert.ok(sizes.every((size) => size >= 600 && size <= 801));
  assert.ok(new Set(sizes).size > 10);
});

const active = { matchIndex: 500, recentActive: true };
const snapshot = { index: 500, bytes: 1_000 };
for (const [reader, allowed, change] of [
  ['a continuous backup', 800, { archived: 500 }],
  ['a follower that is down', 800, { follower: { ...active, recentActive: false } }],
  ['an active follower', 1_600, { follower: active }],
  ['a follower that receives a snapshot', 6_400, { follower: { ...active, matchIndex: 0 }, snapshot }],
  ['a follower after its snapshot', 6_400, { follower: active, snapshot: { ...snapshot, index: 400 } }],
] as const) {
  test(`the log keeps what ${reader} lacks, within a limit`, () => {
    const last = 500 + allowed;
    assert.deepEqual(stepsOf({ ...change, last }), [500]);
    assert.deepEqual(stepsOf({ ...change, last }, 'trim'), [500]);
    assert.deepEqual(
      stepsOf({ ...change, last, first: 501, durable: last - 500 }),
      [],
      'no extra checkpoint',
    );
    assert.deepEqual(stepsOf({ ...change, last: last + 1 }), [last - 99]);
    assert.deepEqual(
      stepsOf({ ...change, last, first: 502 }),
      [last - 100],
      'its next entry is already gone',
    );
  });

  test(`the less space a disk has, the less log it keeps for ${reader}`, () => {
    const cutAt = (last: number, disk = {}) => stepsOf({ ...change, last, wantedCut: 520, ...disk })[0];
    const isCatchingUp = allowed > 800;
    assert.deepEqual([cutAt(550), cutAt(551)], [500, isCatchingUp ? 500 : 520]);
    const full = { refusal: 'ENOSPC' };
    assert.deepEqual([cutAt(550, full), cutAt(551, full)], [isCatchingUp ? 500 : 520, 520]);
  });

  test(`damaged entries are compacted although ${reader} lacks them`, () => {
    const { compaction, steps } = serverWith({ ...change, last: 700 });
    compaction.discardThrough(600);
    compaction.run();
    assert.deepEqual(steps, [600]);
  });
}

test('a log that conserves disk space is compacted as soon as the state allows', () => {
  const stepsAt = (applied: number, durable: number) =>
    stepsOf({ last: 12, applied, durable, wantedCut: 10 });
  assert.deepEqual([stepsAt(9, 0), stepsAt(10, 0), stepsAt(12, 10)], [[], ['checkpoint'], [10]]);
  assert.deepEqual(
    [stepsAt(9, 8), stepsAt(10, 9)],
    [[8], [9, 'checkpoint']],
    'the durable part goes at once',
  );
});

test('trimming compacts the log up to the durable state', () => {
  assert.deepEqual(stepsOf({ last: 100, durable: 90 }, 'trim'), [90]);
});

test('a server that could become the leader keeps the log for the slowest follower, but not in its reserve', () => {
  assert.deepEqual(stepsOf({ last: 1_000, slowest: 500 }), [500]);
  const cutAt = (disk: object) => stepsOf({ last: 550, wantedCut: 520, slowest: 500, ...disk })[0];
  assert.deepEqual([{}, { spareBytes: 0 }, { refusal: 'ENOSPC' }].map(cutAt), [500, 520, 520]);
});
