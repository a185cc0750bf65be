import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Role } from '../../raft/types.ts';
import { BEHIND_MS_MAX, behindError, BlockedFollower } from './blocked-follower.ts';

const FULL = behindError('the disk is full');

function follower(lastIndex: number) {
  const node = { role: 'follower' as Role, appliedIndex: 5, lastIndex };
  const blocked = new BlockedFollower(node);
  let nowMs = 0;
  /** Whether proposals are refused after a wait that exceeds the limit. */
  const refusesAfterWait = (behind: typeof FULL | null, hasProposals = false): boolean => {
    blocked.tick(nowMs, behind, hasProposals);
    blocked.tick((nowMs += BEHIND_MS_MAX + 1), behind, hasProposals);
    return blocked.error !== null;
  };
  return { node, blocked, refusesAfterWait };
}

test('a follower is blocked only if its disk refuses writes while it waits for an entry', () => {
  assert.equal(follower(6).refusesAfterWait(FULL), true);
  assert.equal(follower(5).refusesAfterWait(FULL, true), true);
  assert.equal(follower(5).refusesAfterWait(FULL), false);
  assert.equal(follower(6).refusesAfterWait(null, true), false);
  const leader = follower(6);
  leader.node.role = 'leader';
  assert.equal(leader.refusesAfterWait(FULL, true), false);
});

test('a follower that still applies entries is not blocked', () => {
  const { node, blocked } = follower(100);
  for (let nowMs = 0; nowMs < 10 * BEHIND_MS_MAX; nowMs += BEHIND_MS_MAX / 2) {
    if (nowMs % BEHIND_MS_MAX === 0) node.appliedIndex++;
    blocked.tick(nowMs, FULL, true);
    assert.equal(blocked.error, null);
  }
});

test('a follower stays blocked after its proposals have failed, until it applies an entry or has space', () => {
  const { node, blocked, refusesAfterWait } = follower(5);
  assert.equal(refusesAfterWait(FULL, true), true);
  assert.equal(refusesAfterWait(FULL), true);
  node.appliedIndex = ++node.lastIndex;
  assert.equal(blocked.error, null);
  assert.equal(refusesAfterWait(FULL, true), true);
  assert.equal(refusesAfterWait(null), false);
});
