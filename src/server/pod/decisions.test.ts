import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../replication/raft/types.ts';
import {
  foundersDisagree,
  standingOf,
  planRecovery,
  planRemovals,
  type ClusterView,
  type Volume,
  type VoterView,
} from './decisions.ts';

const at = (host: string) => ({ host, logPort: 9_000, clients: [] });
const isPod = (id: number, host: string): boolean => host === `kv-${id}`;

function cluster(voters: readonly number[], more: Partial<ClusterView> = {}): ClusterView {
  const places = voters.map((id) => ({ id, at: at(`kv-${id}`) }));
  const view = { clusterId: 'c1', leaderId: 0, commitIndex: 9, learners: [], arePlacesReplicated: true };
  return { ...view, voters, members: voters, places, ...more };
}

const empty = (id: number): Volume => ({ member: id, clusterId: '' });
const joined = (id: number, generation = 0): Volume => ({
  member: memberId(id, generation),
  clusterId: 'c1',
});

function stepsOf(volume: Volume, ...others: ClusterView[]): string {
  const { mustAdd, mustRebuild } = planRecovery(volume, others, isPod);
  return [mustAdd && 'add', mustRebuild && 'rebuild'].filter(Boolean).join();
}

test('a pod rebuilds only if the cluster cannot accept its volume', () => {
  const three = cluster([0, 1, 2]);
  const shrunk = cluster([0, 1, 2], { members: [0, 1, 2, memberId(3, 1)] });
  assert.equal(stepsOf(joined(2), three), '', 'a member that is cut off');
  assert.equal(stepsOf(empty(2), three), 'rebuild', 'a lost volume');
  assert.equal(stepsOf(empty(3), three), 'add', 'a new pod');
  assert.equal(stepsOf(joined(3, 1), three), 'add', 'a new pod that has found the cluster');
  assert.equal(stepsOf(joined(3, 1), shrunk), 'add,rebuild', 'a left-over volume');
  assert.equal(stepsOf(empty(3), shrunk), 'add,rebuild', 'a removed pod whose volume was deleted');
  assert.equal(
    stepsOf(joined(3, 2), cluster([0, 1, 2, 3], { voters: [0, 1, 2] })),
    '',
    'a pod that is joining',
  );
  const rebuilt = cluster([0, 1, 2], { members: [0, 1, 2, memberId(2, 1)] });
  assert.equal(stepsOf(joined(2), rebuilt), 'rebuild', 'a volume that came back after it was replaced');
  assert.equal(stepsOf(joined(2, 1), rebuilt), '');
});

test('a pod changes nothing while the others have no leader, or belong to another cluster', () => {
  const members = [0, 1, 2, 3];
  for (const volume of [empty(2), empty(3), joined(3)]) {
    assert.equal(stepsOf(volume), '');
    assert.equal(stepsOf(volume, cluster([0, 1, 2], { members, leaderId: null })), '');
    assert.equal(stepsOf(volume, cluster([0, 1, 2], { members, clusterId: '' })), '');
  }
  assert.equal(stepsOf(joined(3), cluster([0, 1, 2], { members, clusterId: 'c2' })), '');
});

test('a pod does not replace a server with its id that runs elsewhere', () => {
  const places = [{ id: 3, at: at('replica.example'), copy: true } as const];
  const view = cluster([0, 1, 2], { learners: [3], members: [0, 1, 2, memberId(3, 1)], places });
  assert.throws(() => stepsOf(empty(3), view), /server 3 already runs at replica\.example/);
});

test('a pod trusts the most recent status', () => {
  const lagging = cluster([0, 1, 2], { members: [0, 1, 2, 3], commitIndex: 1 });
  assert.equal(stepsOf(joined(3), lagging, cluster([0, 1, 2, 3])), '');
});

test('only pods beyond the number of replicas are removed, and none when scaling to zero', () => {
  const { places = [] } = cluster([0, 1, 2, 3]);
  const view = cluster([0, 1, 2, 3], {
    learners: [4, 6],
    places: [
      ...places,
      ...[4, 5].map((id) => ({ id, at: null, to: at(`kv-${id}`) })),
      { id: 6, at: at('replica.example'), copy: true },
      { id: 7, at: null, to: at('other.example') },
    ],
  });
  const removals = (replicas: number): string[] =>
    planRemovals(view, replicas, isPod).map(({ kind, server }) => `${kind} ${server}`);
  assert.deepEqual(removals(3), ['remove 4', 'remove 3', 'forget 5']);
  assert.deepEqual(removals(6), []);
  assert.deepEqual(removals(0), []);
});

test('a founder waits for founders with another list, unless a cluster exists', () => {
  const founder = (...voters: number[]) => cluster(voters, { clusterId: '', leaderId: null });
  assert.equal(foundersDisagree([0, 1, 2], [founder(0, 1, 2)]), false);
  assert.equal(foundersDisagree([0, 1, 2], [founder(0, 1, 2), founder(0, 1, 2, 3, 4)]), true);
  assert.equal(foundersDisagree([0, 1, 2], [cluster([0]), founder(0, 1, 2, 3, 4)]), false);
});

test('a draining pod keeps running only while the others depend on it for their quorum', () => {
  const voter = (id: number, more: Partial<VoterView> = {}): VoterView => ({
    ...{ id, clusterId: 'c1', leaderId: 0, lastApplied: 9, voters: [0, 1, 2], waiting: '' },
    ...more,
  });
  const beside = (...others: VoterView[]): string => standingOf(voter(1), others, 9);
  const draining = { isDraining: true };
  assert.equal(beside(voter(0), voter(2)), 'spare');
  assert.equal(beside(voter(0)), 'needed', 'a voter is down');
  for (const unfit of [{ lastApplied: 8 }, { leaderId: null }, { clusterId: '' }, { waiting: 'to join' }])
    assert.equal(beside(voter(0), voter(2, unfit)), 'needed', JSON.stringify(unfit));
  assert.equal(beside(voter(0), voter(3)), 'needed', 'a learner does not count');
  assert.equal(beside(voter(0), voter(2, draining)), 'needed', 'the higher ordinal stops first');
  assert.equal(beside(voter(0, draining), voter(2)), 'spare', 'the lower ordinal waits');
  assert.equal(beside(voter(0, draining), voter(2, draining)), 'idle', 'the cluster is being stopped');
  assert.equal(beside(voter(0, { leaderId: null })), 'idle');
  assert.equal(beside(), 'idle', 'silence is no permission to stop');
  assert.equal(standingOf(voter(3), [], 9), 'spare', 'a learner');
  const four = voter(1, { voters: [0, 1, 2, 3] });
  assert.equal(standingOf(four, [voter(0), voter(2)], 9), 'needed');
  assert.equal(standingOf(four, [voter(0), voter(2), voter(3)], 9), 'spare');
});
