import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planCompaction, type CompactionState } from './compaction.ts';

/** A log of 1000 one-byte entries, with a limit of 500 bytes, of which compaction keeps 125. */
const state: CompactionState = {
  logBytes: 1000,
  logBytesMax: 500,
  cutAboveBytes: 500,
  keptBytes: 125,
  firstIndex: 1,
  durableIndex: 1000,
  neededIndex: Infinity,
  heldIndex: Infinity,
};
const indexBelow = (bytes: number): number => 1000 - bytes + 1;
const plan = (change: Partial<CompactionState>) => planCompaction({ ...state, ...change }, indexBelow);

test('a log within its size limit is not compacted', () => {
  assert.deepEqual(plan({ logBytes: 500 }), { step: 'none' });
});

test('an oversized log is compacted down to keptBytes', () => {
  assert.deepEqual(plan({}), { step: 'cut', index: 875 });
});

test('compaction never passes the durable state, and requests a checkpoint if that is too far behind', () => {
  assert.deepEqual(plan({ durableIndex: 300 }), { step: 'cut', index: 300 });
  assert.deepEqual(plan({ durableIndex: 0 }), { step: 'checkpoint' });
});

test('entries that an active follower needs are kept until the log reaches twice its limit', () => {
  assert.deepEqual(plan({ neededIndex: 101 }), { step: 'cut', index: 100 });
  assert.deepEqual(plan({ neededIndex: 101, logBytes: 1001 }), { step: 'cut', index: 875 });
});

test('entries after a snapshot in transfer are kept until the log reaches three times its limit', () => {
  assert.deepEqual(plan({ heldIndex: 50, logBytes: 1500 }), { step: 'cut', index: 50 });
  assert.deepEqual(plan({ heldIndex: 50, firstIndex: 51, logBytes: 1500 }), { step: 'none' });
  assert.deepEqual(plan({ heldIndex: 50, logBytes: 1501 }), { step: 'cut', index: 875 });
});
