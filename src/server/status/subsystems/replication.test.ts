import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../../replication/raft/types.ts';
import { lagsOf } from './replication.ts';

test('the lag of a server that is being rebuilt is reported once, for its newest incarnation', () => {
  const members = [
    { member: memberId(1, 1), matchIndex: 3 },
    { member: memberId(1, 0), matchIndex: 9 },
    { member: memberId(2, 0), matchIndex: 10 },
    { member: memberId(0, 0), matchIndex: 10 },
  ];
  const lags = lagsOf({ id: memberId(0, 0), lastIndex: 10, progress: () => members });
  assert.deepEqual(Object.fromEntries(lags), { 1: 7, 2: 0 });
});
