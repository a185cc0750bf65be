import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import { ENTRY_BYTES } from '../../common/log-records.ts';
import { RawNode } from './raw-node.ts';
import type { Ready } from './ready.ts';
import {
  append,
  bytes,
  conf,
  heartbeat,
  initialOf,
  installSnapshot,
  logOf,
  requestVote,
} from '#test/support/replication/raft/messages.js';
import type { LogSketch } from '#test/support/replication/raft/messages.js';
import { testTuning } from '#test/support/replication/raft/node.js';
import type { Tuning } from './config.ts';
import type { MemberId } from './types.ts';

/** Tests the contents of a Ready and the effect of persisting it. The test acts as the disk. */

function nodeOf(voters: readonly MemberId[], sketch: LogSketch, tuning: Partial<Tuning> = {}): RawNode {
  const initial = initialOf(voters, sketch);
  return new RawNode({ ...testTuning, ...tuning, id: 1, initial, prng: createPrng(1) });
}

function take(node: RawNode): Ready {
  assert.ok(node.hasReady());
  return node.ready();
}

const indexesOf = (ready: Ready): number[] => ready.entries.map(({ index }) => index);

/** Creates the leader of a single-voter cluster. */
function single(tuning: Partial<Tuning> = {}): RawNode {
  const node = nodeOf([1], { terms: [] }, tuning);
  node.campaign();
  node.persisted(take(node).seq);
  node.persisted(take(node).seq);
  node.persisted(take(node).seq);
  assert.equal(node.role, 'leader');
  return node;
}

test('a newly started member has no Ready', () => {
  assert.equal(nodeOf([1, 2, 3], { terms: [1, 1], commit: 0 }).hasReady(), false);
});

test('after a restart, committed entries above the applied index are returned again', () => {
  const node = nodeOf([1, 2, 3], { terms: [1, 1, 1], commit: 2 });
  assert.deepEqual(
    take(node).committedEntries.map(({ index }) => index),
    [1, 2],
  );
  assert.equal(node.hasReady(), false);
});

test('each Ready contains only what happened since the previous one', () => {
  const node = nodeOf([1, 2, 3], { terms: [] });
  node.step(append(2, 1, 1, { entries: logOf([1, 1]) }));
  const first = take(node);
  node.step(append(2, 1, 1, { prevLogIndex: 2, prevLogTerm: 1, entries: logOf([1], 2) }));
  const second = take(node);
  assert.deepEqual([indexesOf(first), indexesOf(second)], [[1, 2], [3]]);
  assert.deepEqual([first.seq, second.seq], [1, 2]);
  assert.equal(first.hardState?.term, 1);
  assert.equal(second.hardState, null);
  assert.equal(node.hasReady(), false);
});

test('persisting a Ready also persists all earlier ones', () => {
  const node = nodeOf([1, 2, 3], { terms: [] });
  node.step(append(2, 1, 1, { entries: logOf([1]) }));
  take(node);
  node.step(append(2, 1, 1, { prevLogIndex: 1, prevLogTerm: 1, entries: logOf([1], 1) }));
  const { seq } = take(node);
  assert.equal(node.persistedIndex, 0);
  node.persisted(seq);
  assert.equal(node.persistedIndex, 2);
  node.persisted(seq);
  assert.equal(node.persistedIndex, 2);
});

test('entries replaced before they appear in a Ready never appear in one', () => {
  const node = nodeOf([1, 2, 3], { terms: [1] });
  node.step(append(2, 1, 2, { prevLogIndex: 1, prevLogTerm: 1, entries: logOf([2, 2, 2], 1) }));
  node.step(append(3, 1, 3, { prevLogIndex: 1, prevLogTerm: 1, entries: logOf([3], 1) }));
  const ready = take(node);
  assert.deepEqual(ready.entries, logOf([3], 1));
  node.persisted(ready.seq);
  assert.equal(node.persistedIndex, 2);
});

test('when entries from an earlier Ready are replaced, the next Ready starts at the first difference', () => {
  const node = nodeOf([1, 2, 3], { terms: [1] });
  node.step(append(2, 1, 2, { prevLogIndex: 1, prevLogTerm: 1, entries: logOf([2, 2, 2], 1) }));
  const lost = take(node);
  node.step(append(3, 1, 3, { prevLogIndex: 2, prevLogTerm: 2, entries: logOf([3], 2) }));
  const ready = take(node);
  assert.deepEqual(indexesOf(ready), [3]);
  assert.equal(node.persistedIndex, 1);
  node.persisted(lost.seq);
  assert.ok(node.persistedIndex < 3, 'the third entry is not the one that was written');
  node.persisted(ready.seq);
  assert.equal(node.persistedIndex, 3);
});

test('replacing durable entries lowers the persisted index', () => {
  const node = nodeOf([1, 2, 3], { terms: [1, 1, 1] });
  assert.equal(node.persistedIndex, 3);
  node.step(append(2, 1, 2, { prevLogIndex: 1, prevLogTerm: 1, entries: logOf([2], 1) }));
  assert.equal(node.persistedIndex, 1);
});

test('§7 a snapshot, the entries after it and the commit index come in one Ready', () => {
  const node = nodeOf([1, 2, 3], { terms: [1, 1] });
  const snapshot = { index: 9, term: 2, stampMs: 70, confState: conf([1, 2, 3, 4]) };
  node.step(installSnapshot(2, 1, 3, snapshot));
  assert.equal(node.pendingSnapshotIndex, 9);
  node.step(
    append(2, 1, 3, { prevLogIndex: 9, prevLogTerm: 2, entries: logOf([3, 3], 9), leaderCommit: 10 }),
  );
  const ready = take(node);
  assert.deepEqual(ready.snapshot, snapshot);
  assert.deepEqual(indexesOf(ready), [10, 11]);
  assert.deepEqual(
    ready.committedEntries.map(({ index }) => index),
    [10],
  );
  assert.equal(ready.hardState?.commitIndex, 10);
  assert.equal(node.pendingSnapshotIndex, 0, 'the snapshot is no longer pending');
  assert.equal(node.persistedIndex, 0);
  node.persisted(ready.seq);
  assert.equal(node.persistedIndex, 11);
});

test('§7 a late applied index from before a snapshot is ignored', () => {
  const node = nodeOf([1, 2, 3], { terms: [1, 1], commit: 2 });
  take(node);
  node.step(installSnapshot(2, 1, 3, { index: 9, term: 2, stampMs: 70, confState: conf([1, 2, 3]) }));
  node.applied(2);
  assert.equal(node.appliedIndex, 9);
  assert.throws(() => node.applied(10), /entry 10 is committed/);
});

test('new entries and votes require a sync, but a new commit index does not', () => {
  const node = single();
  node.propose(bytes('x'), 0);
  const entry = take(node);
  assert.equal(entry.mustSync, true);
  node.persisted(entry.seq);
  const commit = take(node);
  assert.equal(commit.hardState?.commitIndex, 2);
  assert.equal(commit.mustSync, false);
  const voter = nodeOf([1, 2, 3], { terms: [] });
  voter.step(requestVote(2, 1, 1));
  assert.equal(take(voter).mustSync, true);
});

test('an idle node does not grow its queues', (context) => {
  const node = nodeOf([1, 2, 3], { terms: [1] });
  const { mock } = context.mock.method(RingQueue.prototype, 'push');
  for (let i = 0; i < 1_000; i++) {
    node.step(heartbeat(2, 1, 1));
    assert.equal(take(node).mustSync, false);
  }
  assert.equal(mock.callCount(), 0);
});

test('committed entries are returned in batches of bounded size', () => {
  const node = single({ committedBytesMax: 10 });
  for (let i = 0; i < 5; i++) node.propose(bytes('1234'), 0);
  node.persisted(take(node).seq);
  const sizes: number[] = [];
  while (node.hasReady()) sizes.push(node.ready().committedEntries.length);
  assert.deepEqual(sizes, [2, 2, 1]);
});

test('the in-memory log can be compacted only up to the applied index', () => {
  const node = single();
  for (let i = 0; i < 5; i++) node.propose(bytes('1234'), i);
  node.persisted(take(node).seq);
  take(node);
  node.applied(4);
  assert.throws(() => node.compact(5), /only applied entries are compacted/);
  node.compact(3);
  assert.deepEqual([node.firstIndex, node.lastIndex, node.termAt(3)], [4, 6, 1]);
  assert.equal(node.logBytes, 3 * (ENTRY_BYTES + 4));
  node.compact(2);
  assert.equal(node.firstIndex, 4, 'already compacted');
});
