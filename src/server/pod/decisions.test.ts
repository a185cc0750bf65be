import assert from 'node:assert/strict';
import { test } from 'node:test';
import { foundersDisagree, standingOf, planRemovals, type ClusterView, type VoterView } from './decisions.ts';

const at = (host: string) => ({ host, logPort: 9_000, clients: [] });
const isPod = (id: number, host: string): boolean => host === `kv-${id}`;

function cluster(voters: readonly number[], more: Partial<ClusterView> = {}): ClusterView {
  const places = voters.map((id) => ({ id, at: at(`kv-${id}`) }));
  return { clusterId: 'c1', learners: [], voters, places, ...more };
}

test('only pods beyond the number of replicas are removed, and none when scaling to zero', () => {
  const { places } = cluster([0, 1, 2, 3]);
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
  const founder = (...voters: number[]) => cluster(voters, { clusterId: '' });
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
