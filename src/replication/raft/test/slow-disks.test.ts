import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heartbeatResponse, initialOf, requestVote, vote } from '#test/support/replication/raft/messages.js';
import { testTuning } from '#test/support/replication/raft/node.js';
import { lead, ofType, Solo, soloOf } from '#test/support/replication/raft/solo.js';
import { NO_MEMBER } from '../types.ts';

const three = [1, 2, 3];
const { electionTicks } = testTuning;

function campaign(solo: Solo): Solo {
  solo.node.call((raw) => raw.campaign());
  solo.step(vote(2, 1, solo.raw.term + 1, { preVote: true }));
  return solo;
}

test('a candidate does not time out before its vote requests are sent', () => {
  const solo = soloOf(1, three);
  solo.node.autoDisk = false;
  assert.deepEqual(campaign(solo).tick(10 * electionTicks), []);
  solo.node.completeWrites();
  assert.equal(ofType(solo.tick(electionTicks - 1), 'RequestVote').length, 2);
  assert.equal(solo.raw.role, 'candidate');
});

test('a voter neither starts nor supports another election before its vote is sent', () => {
  const solo = soloOf(1, three);
  const preVote = requestVote(3, 1, 2, { preVote: true });
  solo.node.autoDisk = false;
  solo.step(requestVote(2, 1, 1));
  assert.deepEqual([...solo.tick(10 * electionTicks), ...solo.step(preVote)], []);
  solo.node.completeWrites();
  assert.deepEqual(solo.step(preVote), [vote(1, 2, 1), vote(1, 3, 2, { preVote: true })]);
});

test("a vote counts after the candidate's timeout", () => {
  const solo = campaign(soloOf(1, three));
  solo.tick(10 * electionTicks);
  assert.equal(solo.raw.role, 'pre-candidate');
  solo.step(vote(2, 1, 1));
  assert.deepEqual([solo.raw.role, solo.raw.term], ['leader', 1]);
});

test('late votes do not elect a member a second time in its term', () => {
  const solo = soloOf(1, three);
  lead(solo);
  solo.node.call((raw) => raw.stepDown());
  solo.tickUntil(({ role }) => role === 'pre-candidate');
  solo.step(vote(2, 1, 1), vote(3, 1, 1));
  assert.equal(solo.raw.role, 'pre-candidate');
});

test('a late vote and a pre-vote do not add up to a quorum', () => {
  const solo = campaign(soloOf(1, [1, 2, 3, 4, 5]));
  solo.step(vote(3, 1, 1, { preVote: true }));
  solo.tickUntil(({ role }) => role === 'pre-candidate');
  solo.step(vote(2, 1, 2, { preVote: true }), vote(3, 1, 1));
  assert.deepEqual([solo.raw.role, solo.raw.term], ['pre-candidate', 1]);
});

test("each failed election doubles a candidate's timeout, up to four times the first", () => {
  const timeouts = [0, 1, 2, 2_000].map((term) => {
    const hardState = { term, votedFor: NO_MEMBER, commitIndex: 0 };
    return campaign(new Solo(1, { ...initialOf(three, { terms: [] }), hardState })).raw.patience.ticks;
  });
  assert.deepEqual(
    timeouts.map((ticks) => ticks / timeouts[0]!),
    [1, 2, 4, 4],
  );
});

test('a leadership transfer waits for slow syncs only while its target responds', () => {
  for (const [responding, transferee] of [
    [2, 2],
    [3, NO_MEMBER],
  ]) {
    const solo = soloOf(1, three);
    lead(solo);
    solo.raw.reportSyncTicks(2 * electionTicks);
    solo.node.call((raw) => raw.transferLeadership(2));
    for (let tick = 0; tick < 6 * electionTicks; tick++) {
      solo.step(heartbeatResponse(responding!, 1, 1));
      solo.tick();
    }
    assert.deepEqual([solo.raw.role, solo.raw.transferee], ['leader', transferee]);
  }
});
