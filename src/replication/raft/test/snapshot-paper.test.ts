import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '#test/support/replication/raft/cluster-harness.js';
import {
  append,
  appended,
  bytes,
  conf,
  entry,
  installSnapshot,
  logOf,
  rejected,
} from '#test/support/replication/raft/messages.js';
import { testTuning } from '#test/support/replication/raft/node.js';
import { lead, ofType, soloOf } from '#test/support/replication/raft/solo.js';
import type { Solo } from '#test/support/replication/raft/solo.js';
import type { SnapshotMeta } from '../types.ts';

const { heartbeatTicks } = testTuning;
const three = [1, 2, 3];

const snapshotAt = (index: number, term: number, voters: readonly number[] = three): SnapshotMeta => ({
  index,
  term,
  stampMs: 5,
  confState: conf(voters),
});

/** A cluster with 20 proposals and logs compacted to index 10. Server 3 crashed before the proposals. */
function clusterWithLaggard(): Cluster {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  cluster.crash(3);
  for (let i = 0; i < 20; i++) cluster.propose(1, `x${i}`);
  cluster.tickAll(heartbeatTicks);
  for (const id of [1, 2]) {
    cluster.node(id).storeState();
    cluster.node(id).compact(10);
  }
  return cluster;
}

test('§7 a compacted log still serves its remaining entries', () => {
  const cluster = clusterWithLaggard();
  const raw = cluster.raw(1);
  assert.equal(raw.firstIndex, 11);
  assert.equal(raw.termAt(10), 1);
  assert.equal(raw.termAt(9), undefined);
  assert.equal(raw.entries(11, raw.lastIndex + 1).length, raw.lastIndex - 10);
});

test('§7 a follower whose next entry was compacted gets a snapshot, then the rest of the log', () => {
  const cluster = clusterWithLaggard();
  cluster.restart(3);
  cluster.tickUntil('agreement', () => cluster.isConverged());
  assert.equal(cluster.node(3).state.hash, cluster.node(1).state.hash);
  assert.ok(cluster.raw(3).firstIndex > 11);
});

test('§7 no second snapshot is requested while one is in flight', () => {
  const cluster = clusterWithLaggard();
  cluster.autoSnapshot = false;
  cluster.restart(3);
  cluster.tickAll(heartbeatTicks);
  const leader = cluster.node(1);
  assert.deepEqual(leader.snapshotsWanted, [3]);
  leader.call((raw) => raw.snapshotStarted(3, leader.state.index));
  cluster.propose(1, 'y');
  cluster.tickAll(3 * heartbeatTicks);
  assert.deepEqual(leader.snapshotsWanted, [3]);
  assert.equal(leader.raw.progress().find(({ member }) => member === 3)?.state, 'snapshot');
});

test('§7 a failed snapshot is requested again', () => {
  const cluster = clusterWithLaggard();
  cluster.autoSnapshot = false;
  cluster.restart(3);
  cluster.tickAll(heartbeatTicks);
  const leader = cluster.node(1);
  leader.snapshotsWanted.splice(0);
  leader.call((raw) => raw.snapshotStarted(3, leader.state.index));
  leader.call((raw) => raw.snapshotFailed(3));
  cluster.tickAll(2 * heartbeatTicks);
  assert.deepEqual(leader.snapshotsWanted, [3]);
  cluster.autoSnapshot = true;
  cluster.tickUntil('agreement', () => cluster.isConverged());
});

test('§7 replication resumes even if the snapshot acknowledgement is lost', () => {
  const cluster = clusterWithLaggard();
  cluster.restart(3);
  cluster.tickAll(heartbeatTicks - 1);
  cluster.onSend = (message) =>
    message.type === 'AppendEntriesResponse' && message.success && message.from === 3;
  cluster.tickAll(2 * heartbeatTicks);
  assert.ok(cluster.raw(3).firstIndex > 11, 'the snapshot is installed');
  assert.equal(
    cluster
      .raw(1)
      .progress()
      .find(({ member }) => member === 3)?.state,
    'snapshot',
  );
  cluster.onSend = null;
  cluster.propose(1, 'y');
  cluster.tickAll(4 * heartbeatTicks);
  assert.ok(cluster.isConverged());
  assert.deepEqual(cluster.node(3).appliedTexts, ['y']);
});

test('§7 entries proposed during a snapshot transfer are replicated after it', () => {
  const cluster = clusterWithLaggard();
  cluster.autoSnapshot = false;
  cluster.restart(3);
  cluster.tickAll(heartbeatTicks);
  const leader = cluster.node(1);
  leader.snapshotsWanted.splice(0);
  const snapshot = leader.snapshot();
  leader.call((raw) => raw.snapshotStarted(3, snapshot.index));
  for (let i = 0; i < 5; i++) cluster.propose(1, `y${i}`);
  cluster.settle();
  cluster.sendSnapshot(leader, 3, snapshot);
  cluster.tickUntil('agreement', () => cluster.isConverged());
  assert.deepEqual(cluster.node(3).appliedTexts, ['y0', 'y1', 'y2', 'y3', 'y4']);
});

test('§7 a snapshot replaces log, state and configuration, and is acknowledged when it is durable', () => {
  const solo = soloOf(1, three, { terms: [1, 1], term: 1 });
  solo.node.autoDisk = false;
  const snapshot = snapshotAt(9, 3, [1, 2, 4]);
  assert.deepEqual(ofType(solo.step(installSnapshot(2, 1, 3, snapshot)), 'AppendEntriesResponse'), []);
  assert.deepEqual([solo.raw.firstIndex, solo.raw.lastIndex, solo.raw.lastTerm], [10, 9, 3]);
  assert.deepEqual([solo.raw.commitIndex, solo.raw.appliedIndex], [9, 9]);
  assert.deepEqual(solo.raw.confState(), conf([1, 2, 4]));
  solo.node.completeWrites();
  assert.deepEqual(ofType(solo.take(), 'AppendEntriesResponse'), [appended(1, 2, 3, 9)]);
  assert.equal(solo.raw.persistedIndex, 9);
});

test('§7 timestamps continue from the timestamp of an installed snapshot', () => {
  const solo = soloOf(1, three);
  solo.step(installSnapshot(2, 1, 3, snapshotAt(9, 3)));
  assert.equal(solo.raw.lastStampMs, 5);
});

test('§7 a snapshot that the log already covers keeps the log and advances the commit index', () => {
  const solo = soloOf(1, three, { terms: [1, 1, 1, 1], term: 1 });
  const sent = solo.step(installSnapshot(2, 1, 1, snapshotAt(2, 1)));
  assert.equal(solo.raw.lastIndex, 4);
  assert.equal(solo.raw.firstIndex, 1);
  assert.equal(solo.raw.commitIndex, 2);
  assert.equal(ofType(sent, 'AppendEntriesResponse')[0]?.success, true);
});

test('§7 a snapshot below the commit index is acknowledged and changes nothing', () => {
  const solo = soloOf(1, three, { terms: [1, 1, 1, 1], term: 1, commit: 3 });
  const [answer] = ofType(solo.step(installSnapshot(2, 1, 1, snapshotAt(2, 1))), 'AppendEntriesResponse');
  assert.equal(solo.raw.lastIndex, 4);
  assert.equal(solo.raw.commitIndex, 3);
  assert.equal(answer?.success, true);
});

test('§7 a late snapshot does not roll back a newer one', () => {
  const solo = soloOf(1, three, { terms: [1], term: 1 });
  solo.step(installSnapshot(2, 1, 1, snapshotAt(9, 1)));
  const [answer] = ofType(solo.step(installSnapshot(2, 1, 1, snapshotAt(5, 1))), 'AppendEntriesResponse');
  assert.equal(answer?.success, true);
  assert.deepEqual([solo.raw.firstIndex, solo.raw.lastIndex, solo.raw.commitIndex], [10, 9, 9]);
});

test('§7 a snapshot from a deposed leader is ignored', () => {
  const solo = soloOf(1, three, { terms: [1], term: 5 });
  solo.step(installSnapshot(2, 1, 4, snapshotAt(9, 3)));
  assert.equal(solo.raw.lastIndex, 1);
  assert.equal(solo.raw.commitIndex, 0);
});

test('§7 a snapshot with a higher term than its sender is ignored', () => {
  const solo = soloOf(1, three, { terms: [1], term: 1 });
  solo.step(installSnapshot(2, 1, 2, snapshotAt(9, 3)));
  assert.deepEqual([solo.raw.firstIndex, solo.raw.lastIndex, solo.raw.commitIndex], [1, 1, 0]);
});

test('§7 a snapshot discards an uncommitted tail', () => {
  const solo = soloOf(1, three, { terms: [1, 1, 2, 2, 2, 2], term: 2 });
  solo.step(installSnapshot(2, 1, 4, snapshotAt(4, 3)));
  assert.deepEqual([solo.raw.firstIndex, solo.raw.lastIndex], [5, 4]);
  solo.step(append(2, 1, 4, { prevLogIndex: 4, prevLogTerm: 3, entries: [entry(5, 4)], leaderCommit: 5 }));
  assert.equal(solo.raw.commitIndex, 5);
  assert.deepEqual(solo.node.appliedTexts, ['5.4']);
});

test('§7 an append that starts in the compacted part of the log is accepted', () => {
  const solo = soloOf(1, three, { terms: [], term: 1 });
  solo.step(installSnapshot(2, 1, 3, snapshotAt(4, 1)));
  const late = append(2, 1, 3, { prevLogIndex: 2, prevLogTerm: 1, entries: logOf([1, 1, 2], 2) });
  const [answer] = ofType(solo.step(late), 'AppendEntriesResponse');
  assert.equal(answer?.success, true);
  assert.ok(answer !== undefined && answer.index <= 5);
  solo.step(append(2, 1, 3, { prevLogIndex: 4, prevLogTerm: 1, entries: [entry(5, 2)] }));
  assert.equal(solo.raw.lastIndex, 5);
});

test('§7 a follower that has caught up through the log no longer needs a snapshot', () => {
  const solo: Solo = soloOf(1, three, { terms: [1, 1, 1, 1, 1, 1], term: 1, commit: 6 });
  lead(solo);
  solo.node.storeState();
  solo.node.compact(4);
  // The leader may probe once more at its compacted index before it requests a snapshot.
  solo.step(rejected(2, 1, 2, 6, 1, 1), rejected(2, 1, 2, 4, 1, 1));
  assert.deepEqual(solo.node.snapshotsWanted, [2]);
  solo.node.call((raw) => raw.snapshotStarted(2, 6));
  solo.step(appended(2, 1, 2, 5));
  assert.notEqual(solo.raw.progress().find(({ member }) => member === 2)?.state, 'snapshot');
});

test('§7 a server restarts from a compacted log', () => {
  const cluster = clusterWithLaggard();
  const { lastIndex } = cluster.raw(1);
  cluster.crash(1);
  cluster.restart(1);
  assert.equal(cluster.raw(1).firstIndex, 11);
  assert.equal(cluster.raw(1).lastIndex, lastIndex);
  assert.equal(cluster.raw(1).termAt(10), 1);
  cluster.tickUntil('a leader', () => cluster.leader() !== null);
  cluster.restart(3);
  cluster.tickUntil('agreement', () => cluster.isConverged());
});

test('§7 timestamps survive a restart with a fully compacted log', () => {
  const cluster = new Cluster({ voters: [1] });
  cluster.elect(1);
  const last = cluster.propose(1, 'x', 700);
  cluster.node(1).storeState();
  cluster.node(1).compact(last);
  cluster.crash(1);
  cluster.restart(1);
  assert.equal(cluster.raw(1).firstIndex, cluster.raw(1).lastIndex + 1);
  assert.equal(cluster.raw(1).lastStampMs, 700);
  cluster.elect(1);
  assert.equal(cluster.raw(1).lastStampMs, 700);
});

test('§7 a crash before a snapshot is durable leaves the log as it was', () => {
  const solo = soloOf(1, three, { terms: [1, 1], term: 1 });
  solo.node.autoDisk = false;
  solo.step(installSnapshot(2, 1, 3, snapshotAt(9, 3)));
  solo.node.crash();
  solo.node.start();
  assert.deepEqual([solo.raw.firstIndex, solo.raw.lastIndex, solo.raw.commitIndex], [1, 2, 0]);
});

test('compaction reduces the byte size of the log', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  const empty = cluster.raw(1).logBytes;
  for (let i = 0; i < 10; i++) cluster.call(1, (raw) => raw.propose(bytes('x'.repeat(100)), 0));
  cluster.settle();
  const full = cluster.raw(1).logBytes;
  assert.ok(full >= empty + 1000);
  cluster.node(1).storeState();
  cluster.node(1).compact(cluster.raw(1).appliedIndex - 1);
  assert.ok(cluster.raw(1).logBytes <= full - 800);
});
