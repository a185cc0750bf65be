import assert from 'node:assert/strict';
import { test } from 'node:test';
import { unlistedVoters } from './unlisted-voters.ts';

const row = (
  id: number,
  voters: number[],
  { leaderId = 0, commitIndex = 9 }: { leaderId?: number | null; commitIndex?: number } = {},
) => ({ id, up: true, leaderId, commitIndex, voters }) as const;

test('there is no warning if every voter is in the configuration', () => {
  assert.deepEqual(unlistedVoters([row(0, [0, 1]), { id: 1, up: false }]), []);
  assert.deepEqual(unlistedVoters([{ id: 0, up: false }]), []);
});

test('a voter that is missing from the configuration is reported with a remedy', () => {
  const lines = unlistedVoters([row(0, [0, 1, 3]), row(1, [0, 1, 3])]);
  assert.equal(lines.length, 1);
  assert.match(lines[0] ?? '', /^server 3 is a voter .*"kvraft member remove 3"/);
});

test('the voter list comes from the leader, or else from the server with the highest commit index', () => {
  const removed = row(0, [0, 1, 2, 3], { leaderId: null, commitIndex: 20 });
  assert.deepEqual(unlistedVoters([removed, row(1, [1, 2], { leaderId: 1 }), { id: 2, up: false }]), []);
  const behind = row(0, [0, 1], { leaderId: null, commitIndex: 5 });
  assert.equal(unlistedVoters([behind, row(1, [0, 1, 3], { leaderId: null })]).length, 1);
});

test('the warning never suggests removing the leader', () => {
  const lines = unlistedVoters([row(1, [0, 1, 2]), row(2, [0, 1, 2])]);
  assert.deepEqual(lines, ['server 0 is the leader but is missing from the configuration: add it back']);
});
