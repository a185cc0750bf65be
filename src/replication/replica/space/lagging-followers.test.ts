import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LaggingFollowers } from './lagging-followers.ts';

const RESERVE_BYTES = 800;

/** A leader whose entries have one byte each, with a durable state of 1,000 bytes at index 500. */
function leaderWith(follower: {
  state?: string;
  matchIndex: number;
  recentActive?: boolean;
  sentBytes?: number;
}) {
  const released: unknown[] = [];
  const reasons: string[] = [];
  const link = { isConnected: true };
  const { sentBytes } = follower;
  const followers = new LaggingFollowers({
    node: { id: 0, firstIndex: 101, progress: () => [{ member: 1, recentActive: true, ...follower }] },
    store: { durablePosition: { index: 500 }, bytesOnDisk: 1_200, freePageBytes: 200 },
    wal: { entries: { bytesBetween: (index: number, lastIndex: number) => lastIndex - index } },
    transport: { connected: () => link.isConnected },
    snapshots: {
      sentTo: () => (sentBytes === undefined ? undefined : { index: 400, bytes: sentBytes }),
      abandon: (_member: number, reason: string) => released.push('snapshot') && reasons.push(reason),
    },
    compaction: { discardThrough: (index: number) => released.push(index) },
  } as never);
  const after = (waitedMs: number): unknown[] => [
    followers.awaitOrAbandon(waitedMs, RESERVE_BYTES),
    ...released.splice(0),
  ];
  return { followers, link, after, reasons };
}

test('a leader waits for a follower that needs a snapshot or much log, and then gives that space up', () => {
  for (const follower of [{ matchIndex: 0, sentBytes: 0 }, { matchIndex: 399 }]) {
    const { after } = leaderWith(follower);
    assert.deepEqual(after(19_999), [true]);
    assert.deepEqual(after(20_000), [false, 'snapshot', 500]);
  }
});

test('a leader neither waits nor compacts for a follower that holds little or no space', () => {
  for (const follower of [
    { matchIndex: 400 },
    { matchIndex: 99 },
    { matchIndex: 200, recentActive: false },
  ]) {
    const { after } = leaderWith(follower);
    assert.deepEqual([after(0), after(20_000)], [[false], [false]]);
  }
});

test('the snapshot of a follower that has disconnected is given up at once', () => {
  const { link, after, reasons } = leaderWith({ matchIndex: 0, sentBytes: 0 });
  link.isConnected = false;
  assert.deepEqual(after(0), [true, 'snapshot']);
  assert.deepEqual(reasons, ['the follower has disconnected']);
});

test('only a follower that responds and is sent entries takes part in commits', () => {
  const absent = (state: string, recentActive: boolean): number[] =>
    leaderWith({ matchIndex: 0, state, recentActive }).followers.absent;
  assert.deepEqual(
    [absent('replicate', true), absent('replicate', false), absent('snapshot', true)],
    [[], [1], [1]],
  );
});

test('writes can use up to a quarter of the reserve as a transfer advances', () => {
  const lent = (follower: { sentBytes?: number }): number =>
    leaderWith({ matchIndex: 0, ...follower }).followers.lentBytes(RESERVE_BYTES);
  assert.deepEqual(
    [{}, { sentBytes: 0 }, { sentBytes: 500 }, { sentBytes: 2_000 }].map(lent),
    [0, 0, 100, 200],
  );
});
