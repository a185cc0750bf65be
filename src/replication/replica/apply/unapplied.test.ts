import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasBacklog, isFull, mustWaitForStore } from './unapplied.ts';

const parts = (logBytes: number, dirtyBytes: number, durableIndex: number): Parameters<typeof isFull>[0] =>
  ({
    node: { logBytes, commitIndex: 10 },
    wal: {
      entries: {
        lastIndex: 10,
        bytesAfter: (index: number) => 100 * (10 - index),
        bytesBetween: (index: number, lastIndex: number) => 100 * (Math.min(lastIndex, 10) - index),
      },
    },
    store: { dirtyBytes, durablePosition: { index: durableIndex } },
    machine: {},
    options: { logBytesMax: 100, dirtyBytesMax: 100 },
  }) as unknown as Parameters<typeof isFull>[0];

test('a server is full while its log or its unflushed state is far over the limit', () => {
  assert.ok(!isFull(parts(400, 100, 10)));
  assert.ok(isFull(parts(401, 0, 10)));
  assert.ok(isFull(parts(0, 101, 10)));
  assert.ok(isFull(parts(0, 0, 5)), 'entries that a restart would load count too');
});

test('a long uncommitted tail does not block the entry that commits it', () => {
  assert.ok(mustWaitForStore(parts(401, 0, 9), Infinity));
  assert.ok(
    !mustWaitForStore(parts(401, 0, 10), Infinity),
    'the store has all committed entries, so waiting would not help',
  );
});

test('only the committed entries that wait to be applied count as a backlog', () => {
  const waits = (appliedIndex: number, commitIndex: number): boolean => {
    const base = parts(0, 0, 10);
    const store = { ...base.store, position: { index: appliedIndex } } as typeof base.store;
    const entry = { index: 0, term: 1, type: 'normal', stampMs: 0, data: new Uint8Array(1) } as const;
    const entries = (from: number, to: number) => Array.from({ length: to - from }, () => entry);
    return hasBacklog({ ...base, store, node: { logBytes: 0, commitIndex, firstIndex: 1, entries } }, 200);
  };
  assert.deepEqual([waits(7, 10), waits(8, 10), waits(1, 3), waits(1, 4)], [true, false, false, true]);
  assert.deepEqual(
    [waits(10, 11), waits(11, 11)],
    [true, false],
    'entries that the log has yet to write count too',
  );
});
