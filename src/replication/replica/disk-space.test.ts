import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import type { RawNode } from '../raft/raw-node.ts';
import { SpaceHandOver } from './disk-space.ts';

/** A mock leader of three servers that records the targets of leadership transfers. */
class Leader {
  readonly id = 1;
  readonly role = 'leader';
  readonly commitIndex = 5;
  readonly asked: number[] = [];
  heard: readonly number[] = [];

  progress(): object[] {
    return [1, 2, 3].map((member) => {
      return { member, matchIndex: 5, isLearner: false, recentActive: this.heard.includes(member) };
    });
  }

  transferLeadership(to: number): boolean {
    this.asked.push(to);
    return true;
  }
}

test('a leader with a full disk transfers leadership as soon as a follower is active, then waits before retrying', () => {
  const leader = new Leader();
  const handOver = new SpaceHandOver({ node: leader as unknown as RawNode, prng: createPrng(1) });
  handOver.tick(10, true);
  handOver.tick(20, false);
  assert.deepEqual(leader.asked, []);
  leader.heard = [3];
  handOver.tick(30, false);
  assert.deepEqual(leader.asked, [3]);
  leader.heard = [2];
  handOver.tick(5_029, false);
  assert.deepEqual(leader.asked, [3], 'the first target gets time to take over');
  handOver.tick(5_030, false);
  assert.deepEqual(leader.asked, [3, 2]);
});
