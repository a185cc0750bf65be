import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SpaceLevel } from '../../common/state-machine.ts';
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
});

test('deleting helps only if the state is large enough, and compacting only if it can return the space', () => {
  const disk = {
    freeBytes: 10 * MIB,
    logBytes: 128 * MIB,
    segmentBytes: 64 * MIB,
    freePageBytes: 0,
    dirtyBytes: 0,
  };
  const remedy = (state: number, entries: number): string =>
    remedyFor({ ...disk, stateBytes: state * MIB }, 'nearly-full', entries * MIB);
  assert.deepEqual(
    [remedy(2, 1), remedy(500, 1), remedy(500, 300), remedy(500, 499)],
    ['add-space', 'compact', 'compact', 'delete'],
  );
});

test('a nearly full disk recovers with a margin, to which free pages contribute only a part', () => {
  assert.equal(levelAt({ freeBytes: 319 }, 'nearly-full'), 'nearly-full');
  assert.equal(levelAt({ freeBytes: 320 }, 'nearly-full'), 'short');
  assert.equal(levelAt({ freeBytes: 250, freePageBytes: 300 }, 'nearly-full'), 'short');
  assert.equal(levelAt({ freeBytes: 63, freePageBytes: 8_000 }), 'nearly-full');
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
    whenDurable: () => undefined,
  };
  const wal = { bytesOnDisk: 128 * MIB, segmentBytes: 64 * MIB, conserveSpace: () => undefined };
  const parts = { store, wal, machine: {}, logger: { warn: (fields: object) => lines.push(fields) } };
  const reserve = new SpaceReserve(parts as never, { engine: { members: [] } } as never);
  const levels = [8, 0, 8].map((dirtyMib, nowMs) => {
    store.dirtyBytes = dirtyMib * MIB;
    reserve.tick(nowMs);
    return reserve.level;
  });
  assert.deepEqual(levels, ['short', 'ample', 'short']);
  assert.deepEqual(lines, [{ freeBytes: 520 * MIB, pendingBytes: 16 * MIB, reserveBytes: 256 * MIB }]);
});
