import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  heartbeat,
  initialOf,
  appended,
  bytes,
  change,
  heartbeatResponse,
  rejected,
  requestVote,
  vote,
} from '#test/support/replication/raft/messages.js';
import { testTuning } from '#test/support/replication/raft/node.js';
import { lead, ofType, Solo, soloOf } from '#test/support/replication/raft/solo.js';
import { NO_MEMBER, type AppendEntries, type MemberId } from '../types.ts';

/** Tests how a leader recovers when a response is lost or the configuration changes mid-operation. */

const { heartbeatTicks } = testTuning;
const three = [1, 2, 3];

const progressOf = (solo: Solo, id: MemberId) => solo.raw.progress().find(({ member }) => member === id);
const appendsTo = (solo: Solo, id: MemberId): AppendEntries[] =>
  ofType(solo.take(), 'AppendEntries').filter(({ to }) => to === id);

/** A leader of term 2 whose log is compacted to 5 and ends at 7. It is sending server 3 a snapshot at index 6. */
function sendingSnapshot(): Solo {
  const solo = soloOf(1, three, { terms: [1, 1, 1, 1, 1, 1], term: 1 });
  lead(solo);
  solo.step(appended(2, 1, 2, 7));
  solo.node.storeState();
  solo.node.compact(5);
  solo.step(rejected(3, 1, 2, 6, 0, 0));
  assert.deepEqual(solo.node.snapshotsWanted.splice(0), [3]);
  solo.node.call((raw) => raw.snapshotStarted(3, 6));
  solo.take();
  return solo;
}

test('§7 a follower is probed if its snapshot acknowledgement was lost', () => {
  const solo = sendingSnapshot();
  solo.step(rejected(3, 1, 2, 6, 0, 0));
  assert.equal(progressOf(solo, 3)?.state, 'snapshot', 'the snapshot has not arrived yet');
  solo.tick(heartbeatTicks);
  solo.node.call((raw) => raw.step(heartbeatResponse(3, 1, 2)));
  const [asked] = appendsTo(solo, 3);
  assert.deepEqual([asked?.prevLogIndex, asked?.prevLogTerm, asked?.entries], [6, 1, []]);
  solo.node.call((raw) => raw.step(appended(3, 1, 2, 6)));
  assert.deepEqual(
    appendsTo(solo, 3).map(({ entries }) => entries.map(({ index }) => index)),
    [[7]],
  );
  assert.equal(progressOf(solo, 3)?.state, 'replicate');
});

test('§7 a follower gets a second snapshot if the log was compacted past the first', () => {
  const solo = sendingSnapshot();
  solo.node.compact(7);
  solo.step(appended(3, 1, 2, 6));
  assert.deepEqual(solo.node.snapshotsWanted, [3]);
});

test('§7 an acknowledgement of older entries does not end a snapshot transfer', () => {
  const solo = sendingSnapshot();
  solo.node.compact(7);
  solo.step(appended(3, 1, 2, 4));
  assert.equal(progressOf(solo, 3)?.state, 'snapshot');
  assert.deepEqual(solo.node.snapshotsWanted, []);
});

test('§7 the leader stops waiting for a snapshot once the log is compacted past it', () => {
  const solo = sendingSnapshot();
  solo.node.compact(7);
  solo.tick(heartbeatTicks);
  solo.step(heartbeatResponse(3, 1, 2));
  assert.deepEqual(solo.node.snapshotsWanted, [3]);
});

test('§5.3 a follower whose hint is below the compacted index gets a snapshot without further probes', () => {
  const solo = soloOf(1, three, { terms: [1, 1, 1, 1, 1, 1], term: 1 });
  lead(solo);
  solo.step(appended(2, 1, 2, 7));
  solo.node.storeState();
  solo.node.compact(5);
  solo.step(rejected(3, 1, 2, 6, 2, 1));
  assert.deepEqual(solo.node.snapshotsWanted, [3]);
});

test('a follower that was idle before a proposal is not assumed to have lost it', () => {
  const solo = soloOf(1, three);
  lead(solo);
  for (const id of [2, 3]) solo.step(appended(id, 1, 1, 1));
  solo.tick(5 * heartbeatTicks);
  solo.node.call((raw) => raw.propose(bytes('x'), 0));
  assert.equal(appendsTo(solo, 2).length, 1);
  solo.step(heartbeatResponse(2, 1, 1));
  assert.equal(progressOf(solo, 2)?.state, 'replicate');
  solo.tick(2 * heartbeatTicks);
  solo.node.call((raw) => raw.step(heartbeatResponse(2, 1, 1)));
  assert.equal(appendsTo(solo, 2).length, 1, 'resent after a whole interval without a response');
});

test('thesis §6.4 a read that waits for a removed voter is confirmed by the remaining voters', () => {
  const solo = soloOf(1, [1, 2]);
  lead(solo);
  solo.step(appended(2, 1, 1, 1));
  solo.node.call((raw) => raw.readIndex(7));
  solo.node.call((raw) => raw.proposeConfChange(change('-2'), 0));
  assert.deepEqual(solo.node.reads, []);
  solo.tick(heartbeatTicks);
  assert.deepEqual(
    solo.node.reads.map(({ context }) => context),
    [7],
  );
});

test('a new leader that hears from no follower steps down after one election timeout', () => {
  const solo = soloOf(1, three);
  lead(solo);
  solo.tick(testTuning.electionTicks - 1);
  assert.equal(solo.raw.role, 'leader');
  solo.tick();
  assert.equal(solo.raw.role, 'follower');
});

test('§5.2 a pre-candidate that votes for another server abandons its own campaign', () => {
  const solo = soloOf(1, three, { terms: [1], term: 1 });
  solo.node.call((raw) => raw.campaign());
  assert.equal(solo.raw.role, 'pre-candidate');
  solo.step(requestVote(2, 1, 1, { lastLogIndex: 1, lastLogTerm: 1 }));
  assert.deepEqual([solo.raw.role, solo.raw.votedFor, solo.raw.term], ['follower', 2, 1]);
  solo.step(vote(3, 1, 2, { preVote: true }));
  assert.equal(solo.raw.term, 1);
});

test('§5.2 a candidate that can no longer win becomes a follower', () => {
  for (const preVote of [true, false]) {
    const solo = soloOf(1, three);
    solo.node.call((raw) => raw.campaign());
    if (!preVote) solo.step(vote(2, 1, 1, { preVote: true }));
    const { role, term } = solo.raw;
    solo.step(vote(2, 1, term, { preVote, granted: false }));
    assert.equal(solo.raw.role, role);
    solo.step(vote(3, 1, term, { preVote, granted: false }));
    assert.deepEqual([solo.raw.role, solo.raw.term], ['follower', term]);
  }
});

test('a learner forgets a leader that has gone silent', () => {
  const solo = new Solo(1, initialOf([2, 3], { terms: [] }, [1]));
  solo.step(heartbeat(2, 1, 1));
  assert.equal(solo.raw.leaderId, 2);
  solo.tick(2 * testTuning.electionTicks);
  assert.deepEqual([solo.raw.leaderId, solo.raw.role], [NO_MEMBER, 'follower']);
});

test('a commit index that was already sent is not sent again', () => {
  const solo = soloOf(1, three);
  lead(solo);
  solo.step(appended(2, 1, 1, 1));
  solo.node.call((raw) => raw.sendCommit(2));
  assert.equal(appendsTo(solo, 2).length, 1);
  solo.node.call((raw) => raw.sendCommit(2));
  assert.equal(appendsTo(solo, 2).length, 0);
  solo.node.call((raw) => raw.propose(bytes('x'), 0));
  solo.step(appended(2, 1, 1, 2));
  solo.tick(heartbeatTicks);
  solo.take();
  solo.node.call((raw) => raw.sendCommit(2));
  assert.equal(appendsTo(solo, 2).length, 0);
});

test('§6 a departing leader sends each member the commit index up to its match, and never transfers to a learner', () => {
  const solo = new Solo(1, initialOf([1, 2, 3, 4, 5], { terms: [] }));
  lead(solo);
  for (const id of [2, 3, 4, 5]) solo.step(appended(id, 1, 1, 1));
  // A demoted voter stays first among the leader's peers.
  solo.node.call((raw) => raw.proposeConfChange(change('~2'), 0));
  for (const id of [2, 3, 4, 5]) solo.step(appended(id, 1, 1, 2));
  solo.node.call((raw) => raw.proposeConfChange(change('-1'), 0));
  for (const id of [2, 4]) solo.step(appended(id, 1, 1, 3));
  const sent = solo.step(appended(5, 1, 1, 3));
  assert.equal(solo.raw.role, 'follower');
  assert.deepEqual(
    ofType(sent, 'AppendEntries').map(({ to, prevLogIndex, leaderCommit }) => [
      to,
      prevLogIndex,
      leaderCommit,
    ]),
    [
      [2, 3, 3],
      [3, 2, 2],
      [4, 3, 3],
      [5, 3, 3],
    ],
  );
  assert.deepEqual(
    ofType(sent, 'TimeoutNow').map(({ to }) => to),
    [4],
  );
});

test('§6 a departing leader sends nothing to a member whose last entry it has compacted', () => {
  const solo = new Solo(1, initialOf([1, 2, 3, 4], { terms: [] }));
  lead(solo);
  for (const id of [2, 3, 4]) solo.step(appended(id, 1, 1, 1));
  solo.node.call((raw) => raw.propose(bytes('x'), 0));
  for (const id of [2, 3]) solo.step(appended(id, 1, 1, 2));
  solo.node.storeState();
  solo.node.compact(2);
  solo.node.call((raw) => raw.proposeConfChange(change('-1'), 0));
  solo.step(appended(2, 1, 1, 3));
  const sent = ofType(solo.step(appended(3, 1, 1, 3)), 'AppendEntries');
  assert.deepEqual(
    sent.map(({ to }) => to),
    [2, 3],
  );
});

test('uncommitted bytes from an earlier term do not count when a server leads again', () => {
  const solo = soloOf(1, three, { terms: [] });
  lead(solo);
  solo.node.call((raw) => raw.propose(bytes('12345'), 0));
  assert.equal(solo.raw.uncommittedBytes, 5);
  solo.node.call((raw) => raw.stepDown());
  assert.equal(solo.raw.uncommittedBytes, 0);
  lead(solo);
  solo.step(appended(2, 1, 2, 3));
  assert.equal(solo.raw.uncommittedBytes, 0);
});
