import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../replication/raft/types.ts';
import { membershipOf } from './membership-check.ts';

const other = {
  clusterId: 'c1',
  leaderId: 0,
  voters: [0, 1, 2],
  learners: [],
  members: [0, 1, 2],
  lastApplied: 50,
};
const newOne = { id: 3, lastApplied: 0 };
const oldOne = { id: 3, lastApplied: 40 };

test('a blank server that was never a member is new', () => {
  assert.deepEqual(membershipOf(newOne, true, [other]), { kind: 'new', clusterId: 'c1' });
});

test('a server is not new if it was once a member or has data', () => {
  const knows = { ...other, members: [0, 1, 2, memberId(3, 1)] };
  assert.equal(membershipOf(newOne, true, [other, knows]).kind, 'unclear');
  assert.equal(membershipOf(newOne, false, [other]).kind, 'unclear');
});

test('responses from servers without a leader or a cluster id are inconclusive', () => {
  const answers = [
    { ...other, leaderId: null },
    { ...other, clusterId: '' },
  ];
  for (const own of [newOne, oldOne])
    assert.equal(membershipOf(own, own === newOne, answers).kind, 'unclear');
});

test('a server that has data but is no longer a member was removed', () => {
  const knows = { ...other, members: [0, 1, 2, 3] };
  assert.equal(membershipOf(oldOne, false, [knows]).kind, 'removed');
  assert.equal(membershipOf(oldOne, false, [knows, { ...knows, learners: [3] }]).kind, 'unclear');
  assert.equal(membershipOf(newOne, false, [knows]).kind, 'unclear', 'it is being rebuilt');
});

test('a server that is behind cannot show that another was removed', () => {
  const joining = { ...other, voters: [], members: [], lastApplied: 0 };
  assert.equal(membershipOf(oldOne, false, [joining]).kind, 'unclear');
  assert.equal(membershipOf(oldOne, false, [{ ...other, lastApplied: 39 }]).kind, 'unclear');
});
