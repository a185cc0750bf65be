import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { NO_MEMBER } from '../../raft/types.ts';
import { Succession } from './succession.ts';

/** A mock leader of three servers that records the targets of leadership transfers. */
class Leader {
  readonly id = 1;
  readonly role = 'leader';
  readonly commitIndex = 5;
  readonly transferee = NO_MEMBER;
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
  const fitness = { impairment: null as string | null, isBetter: () => true, resign: () => undefined };
  const handOver = new Succession({ node: leader, prng: createPrng(1) } as never, fitness as never);
  handOver.tick(10);
  fitness.impairment = 'disk-unwritable';
  handOver.tick(20);
  assert.deepEqual(leader.asked, []);
  leader.heard = [3];
  handOver.tick(30);
  assert.deepEqual(leader.asked, [3]);
  leader.heard = [2];
  handOver.tick(5_029);
  assert.deepEqual(leader.asked, [3], 'the first target gets time to take over');
  handOver.tick(5_030);
  assert.deepEqual(leader.asked, [3, 2]);
});
