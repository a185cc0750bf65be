import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '#test/support/replication/raft/cluster-harness.js';
import { appended, change, heartbeat, heartbeatResponse } from '#test/support/replication/raft/messages.js';
import { testTuning } from '#test/support/replication/raft/node.js';
import { lead, ofType, soloOf } from '#test/support/replication/raft/solo.js';
import type { Solo } from '#test/support/replication/raft/solo.js';
import type { Message } from '../types.ts';

const { electionTicks, heartbeatTicks } = testTuning;
const three = [1, 2, 3];

/** A leader that has committed its no-op at index 1. */
function leaderOf(voters: readonly number[] = three): Solo {
  const solo = soloOf(1, voters);
  lead(solo);
  for (const id of voters) if (id !== 1) solo.step(appended(id, 1, 1, 1));
  solo.take();
  return solo;
}

/** Starts a read on the leader, and returns the heartbeat round that will confirm it. */
function ask(solo: Solo, context: number): number | undefined {
  solo.node.call((raw) => raw.readIndex(context));
  return ofType(solo.take(), 'Heartbeat')[0]?.readRound;
}

const confirmed = (solo: Solo): number[] => solo.node.reads.map(({ context }) => context);

test('thesis §6.4 a leader confirms a read with one round of heartbeats to a quorum', () => {
  const solo = leaderOf([1, 2, 3, 4, 5]);
  const round = ask(solo, 7);
  assert.ok(round !== undefined && round > 0);
  solo.step(heartbeatResponse(2, 1, 1, round), heartbeatResponse(2, 1, 1, round));
  assert.deepEqual(solo.node.reads, []);
  solo.step(heartbeatResponse(3, 1, 1, round));
  assert.deepEqual(solo.node.reads, [{ context: 7, index: 1, stampMs: 0 }]);
});

test('thesis §6.4 answers to older heartbeats confirm nothing', () => {
  const solo = leaderOf();
  const first = ask(solo, 7) ?? 0;
  solo.step(heartbeatResponse(2, 1, 1, first));
  const second = ask(solo, 8) ?? 0;
  assert.ok(second > first);
  solo.step(heartbeatResponse(3, 1, 1, first), heartbeatResponse(3, 1, 1, 0));
  assert.deepEqual(confirmed(solo), [7]);
  solo.step(heartbeatResponse(3, 1, 1, second));
  assert.deepEqual(confirmed(solo), [7, 8]);
});

test('thesis §6.4 one round confirms all reads pending at its start, and later reads share the next', () => {
  const solo = leaderOf();
  const first = ask(solo, 1) ?? 0;
  assert.equal(ask(solo, 2), undefined, 'no second round while one is in flight');
  assert.equal(ask(solo, 3), undefined);
  const sent = solo.step(heartbeatResponse(2, 1, 1, first));
  assert.deepEqual(confirmed(solo), [1]);
  const second = ofType(sent, 'Heartbeat')[0]?.readRound ?? 0;
  assert.ok(second > first);
  solo.step(heartbeatResponse(3, 1, 1, second));
  assert.deepEqual(confirmed(solo), [1, 2, 3]);
});

test('thesis §6.4 a lost round is resent with the next heartbeats', () => {
  const solo = leaderOf();
  const round = ask(solo, 1);
  const beats = ofType(solo.tick(heartbeatTicks), 'Heartbeat');
  assert.ok(beats.every(({ readRound }) => readRound === round));
});

test('a read round goes first to the followers that confirmed the last one, then to all with the next heartbeat', () => {
  const solo = leaderOf([1, 2, 3, 4, 5]);
  let round = 0;
  const asked = (messages: readonly Message[]): number[] => {
    const beats = ofType(messages, 'Heartbeat');
    round = beats[0]?.readRound ?? 0;
    return beats.map(({ to }) => to);
  };
  const read = (context: number): number[] => {
    solo.node.call((raw) => raw.readIndex(context));
    return asked(solo.take());
  };
  const answer = (...members: readonly number[]): void => {
    for (const member of members) solo.step(heartbeatResponse(member, 1, 1, round));
  };
  assert.deepEqual(read(1), [2, 3, 4, 5]);
  answer(5, 3, 2);
  assert.deepEqual(read(2), [3, 5]);
  answer(3);
  assert.deepEqual(confirmed(solo), [1]);
  assert.deepEqual(asked(solo.tick(heartbeatTicks)), [2, 3, 4, 5]);
  answer(2);
  assert.deepEqual(confirmed(solo), [1, 2]);
  assert.deepEqual(read(3), [2, 3]);
});

test('thesis §6.4 a new leader answers no read before it has committed an entry of its term', () => {
  const solo = soloOf(1, three, { terms: [1, 1], term: 1 });
  lead(solo);
  solo.node.call((raw) => raw.readIndex(7));
  for (let round = 0; round < 3; round++) {
    for (const beat of ofType(solo.tick(heartbeatTicks), 'Heartbeat')) {
      solo.step(heartbeatResponse(beat.to, 1, 2, beat.readRound));
    }
  }
  assert.deepEqual(solo.node.reads, []);
  const sent = solo.step(appended(2, 1, 2, 3));
  const round = ofType(sent, 'Heartbeat')[0]?.readRound ?? 0;
  solo.step(heartbeatResponse(2, 1, 2, round));
  assert.deepEqual(
    solo.node.reads,
    [{ context: 7, index: 3, stampMs: 0 }],
    'the read index covers all earlier commits',
  );
});

test('thesis §6.4 a read index is at least the commit index at the time of the request', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  const index = cluster.propose(1, 'x');
  cluster.settle();
  cluster.read(1);
  cluster.settle();
  assert.equal(cluster.node(1).reads[0]?.index, index);
});

test('a read may ask for an index above the commit index', () => {
  const solo = leaderOf();
  solo.node.call((raw) => raw.propose(Buffer.from('x'), 0));
  solo.take();
  solo.node.call((raw) => raw.readIndex(7, { minIndex: 2 }));
  const round = ofType(solo.take(), 'Heartbeat')[0]?.readRound ?? 0;
  solo.step(heartbeatResponse(2, 1, 1, round));
  assert.equal(solo.node.reads[0]?.index, 2);
});

test('a confirmed read carries the log time that the leader assigned', () => {
  const solo = leaderOf();
  solo.node.call((raw) => raw.readIndex(7, { stampMs: 99 }));
  const round = ofType(solo.take(), 'Heartbeat')[0]?.readRound ?? 0;
  solo.step(heartbeatResponse(2, 1, 1, round));
  assert.equal(solo.node.reads[0]?.stampMs, 99);
});

test('thesis §6.4 a single voter confirms a read at once', () => {
  const solo = leaderOf([1]);
  solo.node.call((raw) => raw.readIndex(7));
  assert.deepEqual(confirmed(solo), [7]);
});

test('thesis §6.4 a follower gets its read index from the leader', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  const index = cluster.propose(1, 'x');
  cluster.settle();
  const context = cluster.read(2);
  assert.deepEqual(
    cluster.inFlight.map(({ type, to }) => [type, to]),
    [['ReadIndex', 1]],
  );
  cluster.settle();
  assert.ok(cluster.isConfirmed(2, context));
  assert.equal(cluster.node(2).reads[0]?.index, index);
});

test('a read request from a follower counts as its confirmation, so no round is needed if the two form a quorum', () => {
  for (const [voters, rounds] of [
    [three, 0],
    [[1, 2, 3, 4], 1],
  ] as const) {
    const solo = leaderOf(voters);
    const sent = solo.step({ type: 'ReadIndex', from: 2, to: 1, term: 1, context: 7 });
    assert.equal(ofType(sent, 'ReadIndexResponse').length, 1 - rounds);
    assert.equal(ofType(sent, 'Heartbeat').length, rounds * (voters.length - 1));
  }
});

test('thesis §4.3 in a joint configuration, the leader and the requesting follower must form both majorities', () => {
  const solo = leaderOf();
  solo.node.call((raw) => raw.proposeConfChange(change('+4', '+5', '-2', '-3'), 0));
  solo.take();
  const sent = solo.step({ type: 'ReadIndex', from: 2, to: 1, term: 1, context: 7 });
  assert.deepEqual(ofType(sent, 'ReadIndexResponse'), []);
});

test('a follower read waits until the leader has committed an entry of its term', () => {
  const solo = soloOf(1, three);
  lead(solo);
  const sent = solo.step({ type: 'ReadIndex', from: 2, to: 1, term: 1, context: 7 });
  assert.deepEqual(ofType(sent, 'ReadIndexResponse'), []);
});

test('a read on a server that knows no leader is refused', () => {
  const solo = soloOf(1, three);
  assert.equal(
    solo.node.call((raw) => raw.readIndex(7)),
    false,
  );
});

test('a read request that reaches a non-leader is not answered', () => {
  const solo = soloOf(1, three);
  solo.step(heartbeat(2, 1, 1));
  const sent = solo.step({ type: 'ReadIndex', from: 3, to: 1, term: 1, context: 7 });
  assert.deepEqual(ofType(sent, 'ReadIndexResponse'), []);
});

test('thesis §6.4 a deposed leader confirms no read', () => {
  const cluster = new Cluster({ voters: three });
  cluster.elect(1);
  cluster.isolate(1);
  cluster.tickUntil('another leader', () => (cluster.leader()?.raw.term ?? 0) > 1);
  cluster.propose(cluster.leader()?.id ?? 0, 'x');
  cluster.settle();
  const context = cluster.read(1);
  cluster.heal();
  cluster.tickAll(5 * electionTicks);
  assert.ok(!cluster.isConfirmed(1, context), 'its reads are dropped when it steps down');
});

test('pending reads are dropped when a leader steps down, and are not confirmed in a later term', () => {
  const solo = leaderOf();
  const round = ask(solo, 7) ?? 0;
  solo.step(heartbeat(2, 1, 2));
  lead(solo);
  solo.step(appended(2, 1, solo.raw.term, solo.raw.lastIndex));
  solo.step(heartbeatResponse(2, 1, solo.raw.term, round), heartbeatResponse(3, 1, solo.raw.term, round + 1));
  assert.deepEqual(confirmed(solo), []);
});

test('thesis §4.3 in a joint configuration, a read needs both majorities', () => {
  const solo = leaderOf();
  solo.node.call((raw) => raw.proposeConfChange(change('+4', '+5', '-2', '-3'), 0));
  solo.take();
  const round = ask(solo, 7) ?? 0;
  for (const id of [4, 5]) solo.step(heartbeatResponse(id, 1, 1, round));
  assert.deepEqual(confirmed(solo), []);
  solo.step(heartbeatResponse(2, 1, 1, round));
  assert.deepEqual(confirmed(solo), [7]);
});

test('a voter that is removed while a read waits does not confirm it', () => {
  const solo = leaderOf([1, 2, 3, 4]);
  const round = ask(solo, 7) ?? 0;
  solo.step(heartbeatResponse(4, 1, 1, round));
  solo.node.call((raw) => raw.proposeConfChange(change('-4'), 0));
  assert.deepEqual(confirmed(solo), []);
  solo.step(heartbeatResponse(2, 1, 1, round));
  assert.deepEqual(confirmed(solo), [7]);
});

test('the number of pending reads is bounded', () => {
  const solo = leaderOf();
  let taken = 0;
  for (let context = 1; context <= 2_000_000; context++) {
    if (!solo.raw.readIndex(context)) break;
    taken++;
  }
  assert.ok(taken >= 1000 && taken < 2_000_000, `${taken}`);
});
