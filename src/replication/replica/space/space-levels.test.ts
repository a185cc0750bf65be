import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SpaceLevel } from '../../../common/state-machine.ts';
import {
  assess,
  changeLimitOf,
  changeLimitOfQuorum,
  levelOfQuorum,
  remedyFor,
  reusableBytesOf,
  type DiskUsage,
} from './space-levels.ts';

const MIB = 1024 * 1024;

/** The level of a large disk, whose reserve is 256 MiB. All sizes are in MiB. */
function levelAt(usage: Partial<DiskUsage>, before: SpaceLevel = 'ample'): SpaceLevel {
  const sizes = {
    logBytes: 128,
    segmentBytes: 64,
    stateBytes: 9_000,
    freePageBytes: 0,
    heldBytes: 0,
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
    heldBytes: 0,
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
    const disk = { logBytes: 2, segmentBytes: 1, stateBytes, freePageBytes: stateBytes, heldBytes: 0 };
    assert.equal(levelAt({ ...disk, freeBytes: 7.9 }), 'nearly-full');
    assert.equal(levelAt({ ...disk, freeBytes: 8 }), 'short');
    assert.equal(levelAt({ ...disk, freeBytes: 9.9 }, 'nearly-full'), 'nearly-full');
    assert.equal(levelAt({ ...disk, freeBytes: 10 }, 'nearly-full'), 'short');
  }
});

test('new data can reuse free pages only while the log has space', () => {
  const reusable = (freeBytes: number): number =>
    reusableBytesOf({ freeBytes, freePageBytes: 100, reserveBytesMin: 8 } as DiskUsage);
  assert.deepEqual([-1, 7, 8].map(reusable), [0, 7, 108]);
});

test('a cluster has the best level that a quorum of its connected servers has', () => {
  assert.equal(levelOfQuorum(['nearly-full', 'ample', 'ample'], 2), 'ample');
  assert.equal(levelOfQuorum(['nearly-full', 'ample', 'short'], 2), 'short');
  assert.equal(levelOfQuorum(['nearly-full', 'ample'], 2), 'nearly-full');
  assert.equal(levelOfQuorum(['nearly-full', 'ample', 'freeing'], 2), 'freeing');
  assert.equal(levelOfQuorum(['ample'], 2), 'ample');
});

test('an entry can change at most a third of the free space, and the limit rarely moves', () => {
  let limit = Infinity;
  const limitAt = (freeBytes: number, stateBytes = 1_000): number =>
    (limit = changeLimitOf({ freeBytes, stateBytes, dirtyBytes: 0 } as DiskUsage, 100, limit));
  const limits = [3_000, 2_400, 1_900, 1_600, 2_300, 3_600, 0, 5_000, 6_000].map((free) => limitAt(free));
  assert.deepEqual(limits, [Infinity, 600, 600, 400, 400, 900, 25, 1_250, Infinity]);
  assert.equal(limitAt(0, 20), Infinity, 'a small state needs no limit');
  assert.equal(changeLimitOfQuorum([5, Infinity, 70], 2), 70);
  assert.equal(changeLimitOfQuorum([5], 2), 5);
});
