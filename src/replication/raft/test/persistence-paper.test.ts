import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { Cluster } from '#test/support/replication/raft/cluster-harness.js';
import {
  append,
  appended,
  bytes,
  conf,
  entry,
  heartbeat,
  initialOf,
  installSnapshot,
  logOf,
  requestVote,
  vote,
} from '#test/support/replication/raft/messages.js';
import { RawNode } from '../raw-node.ts';
import { testTuning } from '#test/support/replication/raft/node.js';
import { ofType, soloOf } from '#test/support/replication/raft/solo.js';
import type { Solo } from '#test/support/replication/raft/solo.js';
import type { Message } from '../types.ts';

const three = [1, 2, 3];

/** Makes the core's disk writes complete only when the test says so. */
function withSlowDisk(solo: Solo): Solo {
  solo.node.autoDisk = false;
  return solo;
}

/** Completes all pending writes, and returns the messages that this releases. */
function written(solo: Solo): Message[] {
  solo.node.completeWrites();
  return solo.take();
}

test('figure 2: a vote is sent only once it is durable', () => {
  const solo = withSlowDisk(soloOf(1, three));
  assert.deepEqual(solo.step(requestVote(2, 1, 1)), []);
  assert.deepEqual(written(solo), [vote(1, 2, 1)]);
});

test('figure 2: an acknowledgement is sent only once its entries are durable', () => {
  const solo = withSlowDisk(soloOf(1, three));
  assert.deepEqual(solo.step(append(2, 1, 1, { entries: logOf([1, 1]) })), []);
  assert.deepEqual(written(solo), [appended(1, 2, 1, 2)]);
});

test('figure 2: a heartbeat of a new term is answered only when the term is durable', () => {
  const solo = withSlowDisk(soloOf(1, three));
  assert.deepEqual(solo.step(heartbeat(2, 1, 1)), []);
  assert.equal(ofType(written(solo), 'HeartbeatResponse').length, 1);
  assert.equal(ofType(solo.step(heartbeat(2, 1, 1)), 'HeartbeatResponse').length, 1, 'later ones at once');
});

test('a heartbeat response is not delayed by pending disk writes', () => {
  const solo = withSlowDisk(soloOf(1, three));
  solo.step(heartbeat(2, 1, 1));
  written(solo);
  solo.step(append(2, 1, 1, { entries: logOf([1]) }));
  assert.equal(ofType(solo.step(heartbeat(2, 1, 1)), 'HeartbeatResponse').length, 1);
});

test('§10.2.1 vote requests wait until the term and own vote are durable, but pre-vote requests do not', () => {
  const solo = withSlowDisk(soloOf(1, three));
  solo.node.call((raw) => raw.campaign());
  assert.equal(ofType(solo.take(), 'RequestVote').length, 2);
  assert.deepEqual(solo.step(vote(2, 1, 1, { preVote: true })), []);
  assert.equal(solo.raw.role, 'candidate');
  assert.equal(ofType(written(solo), 'RequestVote').length, 2);
});

test('§10.2.1 a single voter becomes leader once its own vote is durable', () => {
  const solo = withSlowDisk(soloOf(1, [1]));
  solo.node.call((raw) => raw.campaign());
  assert.equal(solo.raw.role, 'candidate');
  written(solo);
  assert.equal(solo.raw.role, 'leader');
});

test('§10.2.1 a candidate counts its own vote only once it is durable', () => {
  const solo = withSlowDisk(soloOf(1, three));
  solo.node.call((raw) => raw.campaign());
  solo.step(vote(2, 1, 1, { preVote: true }));
  // A vote can arrive before the request is sent only if it was granted to an earlier incarnation in the same term.
  solo.step(vote(2, 1, 1));
  assert.equal(solo.raw.role, 'candidate');
  written(solo);
  assert.equal(solo.raw.role, 'leader');
});

/** A leader of term 1 whose no-op is on all servers and whose disk is now slow. */
function slowLeader(): Solo {
  const solo = soloOf(1, three);
  solo.node.call((raw) => raw.campaign());
  solo.step(vote(2, 1, 1, { preVote: true }), vote(2, 1, 1), appended(2, 1, 1, 1), appended(3, 1, 1, 1));
  assert.equal(solo.raw.commitIndex, 1);
  return withSlowDisk(solo);
}

test('§10.2.1 a leader sends entries before they are durable on its own disk', () => {
  const solo = slowLeader();
  solo.node.call((raw) => raw.propose(bytes('x'), 0));
  assert.equal(ofType(solo.take(), 'AppendEntries').length, 2);
  assert.equal(solo.raw.persistedIndex, 1);
});

test('§10.2.1 a leader counts itself only once the entry is durable', () => {
  const solo = slowLeader();
  solo.node.call((raw) => raw.propose(bytes('x'), 0));
  solo.step(appended(2, 1, 1, 2));
  assert.equal(solo.raw.commitIndex, 1);
  written(solo);
  assert.equal(solo.raw.commitIndex, 2);
});

test('§10.2.1 followers can commit an entry that the leader has not written yet', () => {
  const solo = slowLeader();
  solo.node.call((raw) => raw.propose(bytes('x'), 0));
  solo.step(appended(2, 1, 1, 2), appended(3, 1, 1, 2));
  assert.equal(solo.raw.commitIndex, 2);
  assert.equal(solo.raw.persistedIndex, 1);
  assert.deepEqual(solo.node.appliedTexts, ['x']);
});

test('§10.2.1 persisting an older Ready does not count for later entries', () => {
  const solo = slowLeader();
  for (const text of ['x', 'y', 'z']) solo.node.call((raw) => raw.propose(bytes(text), 0));
  assert.ok(solo.node.pendingWrites >= 3);
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 2);
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 3);
});

test('a write superseded by a conflict does not count for the replacement entries', () => {
  const solo = withSlowDisk(soloOf(1, three));
  solo.step(append(2, 1, 1, { entries: logOf([1, 1, 1]) }));
  solo.step(append(3, 1, 2, { prevLogIndex: 1, prevLogTerm: 1, entries: [entry(2, 2), entry(3, 2)] }));
  assert.equal(solo.raw.lastTerm, 2);
  solo.node.completeWrites(1);
  assert.ok(solo.raw.persistedIndex <= 1, `persisted ${solo.raw.persistedIndex}`);
  solo.node.completeWrites();
  assert.equal(solo.raw.persistedIndex, 3);
});

test('a superseded write does not count for entries that must be written again', () => {
  // The write for leader 3 removes leader 2's entry from the disk, and a crash could happen at that moment.
  const solo = withSlowDisk(soloOf(1, three));
  solo.step(append(2, 1, 1, { entries: logOf([1, 1]) }));
  solo.step(append(3, 1, 2, { prevLogIndex: 1, prevLogTerm: 1, entries: [entry(2, 2)] }));
  solo.step(append(2, 1, 3, { prevLogIndex: 1, prevLogTerm: 1, entries: [entry(2, 1), entry(3, 3)] }));
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 1);
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 1);
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 3);
});

test('a write that completes between a conflict and the next Ready does not count for replaced entries', () => {
  const core = new RawNode({
    id: 1,
    prng: createPrng(1),
    initial: initialOf(three, { terms: [] }),
    ...testTuning,
  });
  core.step(append(2, 1, 1, { entries: logOf([1, 1, 1]) }));
  const { seq } = core.ready();
  core.step(
    append(3, 1, 2, { prevLogIndex: 1, prevLogTerm: 1, entries: [entry(2, 2), entry(3, 2), entry(4, 2)] }),
  );
  core.persisted(seq);
  assert.ok(core.persistedIndex <= 1, `persisted ${core.persistedIndex}`);
});

test('a write superseded by a snapshot does not count for the snapshot', () => {
  const solo = withSlowDisk(soloOf(1, three));
  solo.step(append(2, 1, 1, { entries: logOf([1, 1, 1, 1, 1, 1]) }));
  solo.step(installSnapshot(3, 1, 3, { index: 4, term: 2, stampMs: 0, confState: conf(three) }));
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 0);
  solo.node.completeWrites(1);
  assert.equal(solo.raw.persistedIndex, 4);
});

test('a Ready reports whether it must be synced', () => {
  const solo = soloOf(1, three);
  const syncs: boolean[] = [];
  solo.node.onReady = ({ hardState, entries, mustSync }) => {
    if (hardState !== null || entries.length > 0) syncs.push(mustSync);
  };
  solo.step(heartbeat(2, 1, 1));
  solo.step(append(2, 1, 1, { entries: logOf([1]) }));
  solo.step(heartbeat(2, 1, 1, { leaderCommit: 1 }));
  assert.deepEqual(syncs, [true, true, false], 'a new commit index alone needs no sync');
});

test('§5.1 acknowledged entries survive a restart', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  for (const text of ['a', 'b']) cluster.propose(1, text);
  cluster.settle();
  for (const id of three) cluster.crash(id);
  for (const id of three) cluster.restart(id);
  cluster.tickUntil('agreement', () => cluster.isConverged());
  for (const id of three) assert.deepEqual(cluster.node(id).logTexts, ['a', 'b']);
});

test('after a restart, applying resumes from the stored state', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  for (const text of ['a', 'b']) cluster.propose(1, text);
  cluster.settle();
  cluster.node(1).storeState();
  for (const text of ['c', 'd']) cluster.propose(1, text);
  cluster.settle();
  cluster.crash(1);
  cluster.restart(1);
  assert.equal(cluster.raw(1).appliedIndex >= 3, true);
  cluster.tickUntil('agreement', () => cluster.isConverged());
  assert.deepEqual(cluster.node(1).appliedTexts, ['a', 'b', 'c', 'd', 'c', 'd']);
});

test('entries lost from the disk in a crash are resent', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  cluster.tickAll(3);
  cluster.node(2).autoDisk = false;
  for (const text of ['a', 'b', 'c']) cluster.propose(1, text);
  cluster.settle();
  assert.deepEqual(cluster.node(2).logTexts, ['a', 'b', 'c']);
  cluster.crash(2, 1);
  cluster.node(2).autoDisk = true;
  cluster.restart(2);
  assert.ok(cluster.node(2).logTexts.length < 3);
  cluster.tickUntil('agreement', () => cluster.isConverged());
  assert.deepEqual(cluster.node(2).logTexts, ['a', 'b', 'c']);
});

test('a member that lost acknowledged entries does not advance its commit index, and reports the lost index', () => {
  const solo = soloOf(1, three);
  solo.step(append(2, 1, 1, { entries: logOf([1, 1]) }));
  solo.step(heartbeat(2, 1, 1, { leaderCommit: 5 }));
  const { raw } = solo.node;
  assert.deepEqual([raw.commitIndex, raw.lostIndex], [0, 5]);
  solo.step(append(2, 1, 1, { entries: logOf([1, 1, 1, 1, 1]) }));
  solo.step(heartbeat(2, 1, 1, { leaderCommit: 5 }));
  assert.deepEqual([raw.commitIndex, raw.lostIndex], [5, 0]);
});

test('a leader can step down voluntarily, and a new leader is elected', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  cluster.call(1, (raw) => raw.stepDown());
  assert.equal(cluster.raw(1).role, 'follower');
  assert.equal(cluster.raw(1).term, 1);
  cluster.tickUntil('a leader', () => cluster.leader() !== null);
  assert.ok((cluster.leader()?.raw.term ?? 0) > 1);
});
