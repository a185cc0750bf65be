import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Heartbeat, MemberId } from '../types.ts';
import { appended, heartbeat, heartbeatResponse } from '#test/support/replication/raft/messages.js';
import { testTuning } from '#test/support/replication/raft/node.js';
import { lead, ofType, soloOf, type Solo } from '#test/support/replication/raft/solo.js';

const { electionTicks } = testTuning;
const three = [1, 2, 3];

/**
 * Advances by `ticks`, with the `answering` members responding as followers. Returns the heartbeats sent to member 2.
 */
function pass(solo: Solo, ticks: number, answering: readonly MemberId[]): Heartbeat[] {
  const heard: Heartbeat[] = [];
  for (let i = 0; i < ticks; i++) {
    for (const { to, term, readRound, isSilent } of ofType(solo.tick(), 'Heartbeat')) {
      if (to === 2) heard.push({ ...heartbeat(1, to, term), isSilent: isSilent === true });
      if (isSilent !== true && answering.includes(to)) solo.step(heartbeatResponse(to, 1, term, readRound));
    }
  }
  return heard;
}

function idleLeader(): Solo {
  const solo = soloOf(1, three, { terms: [] }, { restTicks: electionTicks / 2 });
  lead(solo);
  for (const id of [2, 3]) solo.step(appended(id, 1, 1, 1));
  pass(solo, 2 * electionTicks, [2, 3]);
  return solo;
}

test('an idle leader sends two heartbeats per election timeout, and requests a response to one of them', () => {
  const solo = idleLeader();
  const heartbeats = pass(solo, 10 * electionTicks, [2, 3]);
  assert.equal(heartbeats.length, 20);
  assert.equal(heartbeats.filter(({ isSilent }) => isSilent).length, 10);
  assert.equal(solo.raw.role, 'leader');
});

test('an unresponsive follower gets more heartbeats, and a leader without responses steps down (thesis §6.2)', () => {
  const alone = idleLeader();
  const heartbeats = pass(alone, 10 * electionTicks, [3]);
  assert.equal(alone.raw.role, 'leader');
  assert.ok(heartbeats.length > 30, `${heartbeats.length}`);
  const given = idleLeader();
  pass(given, 2 * electionTicks, []);
  assert.equal(given.raw.role, 'follower');
});

test('a silent heartbeat resets the election timer of a follower, but gets no response', () => {
  const solo = soloOf(2, three);
  for (let i = 0; i < 5; i++) {
    assert.deepEqual(solo.step({ ...heartbeat(1, 2, 1), isSilent: true }), []);
    solo.tick(electionTicks - 1);
  }
  assert.equal(solo.raw.leaderId, 1);
  assert.equal(ofType(solo.step(heartbeat(1, 2, 1)), 'HeartbeatResponse').length, 1);
});
