import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SpaceLevel } from '../../../common/state-machine.ts';
import { assess, levelOfQuorum, remedyFor, SpaceReserve, type DiskUsage } from './space-reserve.ts';

const MIB = 1024 * 1024;

/** The level of a large disk, whose reserve is 256 MiB. All sizes are in MiB. */
function levelAt(usage: Partial<DiskUsage>, before: SpaceLevel = 'ample'): SpaceLevel {
  const sizes = {
    logBytes: 128,
    segmentBytes: 64,
    stateBytes: 9_000,
    freePageBytes: 0,
    dirtyBytes: 0,
    reserveBytesMin: 8,
    ...usage,
  };
  const bytes = Object.fromEntries(Object.entries(sizes).map(([name, size]) => [name, size * MIB]));
  return assess(bytes as unknown as DiskUsage, before).level;
}

test('the level of a disk counts what the log and the next checkpoint will take', () => {
  const levels = [512, 511, 256, 255].map((freeBytes) => levelAt({ freeBytes }));
  assert.deepEqual(levels, ['ample', 'short', 'short', 'nearly-full']);
  assert.equal(levelAt({ freeBytes: 300, dirtyBytes: 23 }), 'nearly-full');
  assert.equal(levelAt({ freeBytes: 300, logBytes: 80 }), 'nearly-full');
  assert.equal(levelAt({ freeBytes: 196, logBytes: 4, stateBytes: 0 }), 'ample', 'a small, empty disk');
  assert.equal(levelAt({ freeBytes: 7, logBytes: 1, segmentBytes: 0.25, stateBytes: 0 }), 'nearly-full');
});

test('deleting helps only if the state is large enough', () => {
  const disk = {
    freeBytes: 10 * MIB,
    logBytes: 128 * MIB,
    segmentBytes: 64 * MIB,
    freePageBytes: 0,
    dirtyBytes: 0,
    reserveBytesMin: 8 * MIB,
  };
  const remedy = (state: number): string => remedyFor({ ...disk, stateBytes: state * MIB }, 'nearly-full');
  assert.deepEqual([remedy(2), remedy(500)], ['add-space', 'delete']);
});

test('a nearly full disk recovers with a margin, to which free pages contribute only a part', () => {
  assert.equal(levelAt({ freeBytes: 319 }, 'nearly-full'), 'nearly-full');
  assert.equal(levelAt({ freeBytes: 320 }, 'nearly-full'), 'short');
  assert.equal(levelAt({ freeBytes: 250, freePageBytes: 300 }, 'nearly-full'), 'short');
  assert.equal(levelAt({ freeBytes: 80, freePageBytes: 8_000 }, 'nearly-full'), 'short');
  assert.equal(levelAt({ freeBytes: 63, freePageBytes: 8_000 }), 'nearly-full');
});

test('free pages never replace the smallest reserve', () => {
  for (const stateBytes of [40, 130, 240]) {
    const disk = { logBytes: 2, segmentBytes: 1, stateBytes, freePageBytes: stateBytes };
    assert.equal(levelAt({ ...disk, freeBytes: 7.9 }), 'nearly-full');
    assert.equal(levelAt({ ...disk, freeBytes: 8 }), 'short');
    assert.equal(levelAt({ ...disk, freeBytes: 9.9 }, 'nearly-full'), 'nearly-full');
    assert.equal(levelAt({ ...disk, freeBytes: 10 }, 'nearly-full'), 'short');
  }
});

test('a cluster has the best level that a quorum of its connected servers has', () => {
  assert.equal(levelOfQuorum(['nearly-full', 'ample', 'ample'], 2), 'ample');
  assert.equal(levelOfQuorum(['nearly-full', 'ample', 'short'], 2), 'short');
  assert.equal(levelOfQuorum(['nearly-full', 'ample'], 2), 'nearly-full');
  assert.equal(levelOfQuorum(['ample'], 2), 'ample');
});

test('ticks stop computing the level of the cluster once every disk has recovered', () => {
  const reported: SpaceLevel[] = [];
  const parts = {
    node: { id: 0 },
    store: { files: {} },
    wal: { limitSegments: () => undefined },
    machine: { space: { report: (_: SpaceLevel, cluster: SpaceLevel) => reported.push(cluster) } },
    transport: { connected: () => true },
  };
  const hooks = { engine: { voters: { members: [0, 1], quorum: 2 } }, release: () => 4 };
  const reserve = new SpaceReserve(parts as never, hooks as never);
  const recoveries = [() => reserve.onNotice(1, 'ample'), () => reserve.onConnected(1)];
  for (const recover of recoveries) {
    reserve.onNotice(1, 'nearly-full');
    reserve.tick(0);
    recover();
    for (let ticks = 0; ticks < 3; ticks++) reserve.tick(0);
    assert.deepEqual(reported.splice(0), ['nearly-full', 'ample']);
  }
});

test('a disk that keeps becoming short is logged once, with the space that is already needed', () => {
  const lines: object[] = [];
  const store = {
    files: { freeBytes: () => 520 * MIB },
    bytesOnDisk: 9_000 * MIB,
    freePageBytes: 0,
    dirtyBytes: 0,
    position: { index: 0 },
    durablePosition: { index: 0 },
    whenDurable: () => undefined,
    snapshotCount: 1,
    checkpoint: () => undefined,
  };
  const wal = {
    entries: { bytesBetween: () => 0 },
    bytesOnDisk: 128 * MIB,
    segmentBytes: 64 * MIB,
    newSegmentBytes: 64 * MIB,
    limitSegments: () => undefined,
    conserveSpace: () => undefined,
  };
  const parts = {
    store,
    wal,
    space: {},
    machine: {},
    logger: { warn: (fields: object) => lines.push(fields) },
  };
  const reserve = new SpaceReserve(parts as never, { engine: { members: [] }, release: () => 3 } as never);
  const levels = [8, 0, 8].map((dirtyMib, nowMs) => {
    store.dirtyBytes = dirtyMib * MIB;
    reserve.tick(nowMs);
    return reserve.level;
  });
  assert.deepEqual(levels, ['short', 'ample', 'short']);
  assert.deepEqual(lines, [{ freeBytes: 520 * MIB, pendingBytes: 16 * MIB, reserveBytes: 256 * MIB }]);
});

/** A server with a reserve of 256 MiB. `tickAt` applies an entry, and returns `mustWait` and what the reserve has started. */
function shortServer(entryBytes = 0) {
  const calls: string[] = [];
  const disk = { freeBytes: 200 * MIB };
  const store = {
    ...{
      files: { freeBytes: () => disk.freeBytes },
      bytesOnDisk: 9_000 * MIB,
      freePageBytes: 0,
      dirtyBytes: 0,
    },
    ...{
      position: { index: 1 },
      durablePosition: { index: 1 },
      snapshotCount: 1,
      pinned: null as object | null,
      checkpointError: null as Error | null,
    },
    whenDurable: (done: () => void) => done(),
    checkpoint: () => calls.push('checkpoint'),
  };
  const user = {
    ...{ unsavedBytes: 0, isDefragmenting: true, fitTo: () => undefined, report: () => undefined },
    reclaim: (isUrgent: boolean) => calls.push(isUrgent ? 'urgent' : 'reclaim'),
    shed: () => calls.push('shed'),
  };
  const sizes = { bytesOnDisk: 128 * MIB, segmentBytes: 64 * MIB, newSegmentBytes: 64 * MIB };
  const entries = { bytesBetween: (index: number, lastIndex: number) => (lastIndex - index) * entryBytes };
  const wal = { ...sizes, entries, limitSegments: () => undefined, conserveSpace: () => undefined };
  const parts = {
    store,
    wal,
    space: { isFull: false },
    machine: { space: user },
    logger: { warn: () => undefined },
  };
  const reserve = new SpaceReserve(parts as never, { engine: { members: [] }, release: () => 3 } as never);
  const tickAt = (freeMib: number): unknown[] => {
    disk.freeBytes = freeMib * MIB;
    reserve.tick(store.position.index++);
    return [reserve.mustWait, ...calls.splice(0)];
  };
  return { reserve, store, user, tickAt };
}

test('a nearly full server waits for checkpoints and garbage collection, unless its checkpoint does not fit', () => {
  const { reserve, store, user, tickAt } = shortServer();
  assert.deepEqual(tickAt(200), [false, 'reclaim']);
  user.unsavedBytes = 33 * MIB;
  assert.deepEqual(tickAt(200), [true, 'checkpoint']);
  user.unsavedBytes = 0;
  assert.deepEqual(tickAt(127), [true, 'urgent']);
  assert.deepEqual(tickAt(63), [true, 'shed', 'urgent']);
  store.pinned = {};
  assert.deepEqual(tickAt(127), [true], 'the files of a backup are not rewritten');
  store.checkpointError = new Error('the disk is full');
  assert.equal(reserve.mustWait, false);
});

test('entries that change nothing also wait for a checkpoint, before their log takes the free space', () => {
  for (const [freeMib, allowedMib] of [
    [300, 32],
    [200, 25],
    [80, 10],
    [20, 8],
  ] as const) {
    const { reserve, store, user, tickAt } = shortServer(MIB);
    user.isDefragmenting = false;
    for (let applied = 1; applied <= allowedMib; applied++) assert.equal(tickAt(freeMib)[0], false);
    assert.deepEqual(tickAt(freeMib).slice(0, 2), [true, 'checkpoint'], `${freeMib} MiB are free`);
    assert.equal(reserve.backlogBytesMax, allowedMib * MIB);
    store.checkpointError = new Error('the disk is full');
    assert.equal(reserve.mustWait, false, 'a removal can make the checkpoint fit');
    store.checkpointError = null;
    store.durablePosition.index = store.position.index;
    assert.equal(reserve.mustWait, false);
  }
});
