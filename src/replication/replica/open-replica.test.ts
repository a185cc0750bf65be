import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';

test('a server that has never taken part in an election uses the current configuration', () => {
  const { start, run } = lonelyServer();
  const first = start(0, 1, 2);
  run();
  assert.equal(first.replica.isLeader, false);
  const second = start(0);
  run();
  assert.equal(second.replica.isLeader, true);
});

test('a server that has voted keeps its original bootstrap configuration', () => {
  const { start, run } = lonelyServer();
  const { replica } = start(0, 1, 2);
  run();
  const vote = { type: 'RequestVote', from: 1, to: 0, term: 1, preVote: false, transfer: false } as const;
  replica.onMessage(1, { ...vote, lastLogIndex: 0, lastLogTerm: 0 });
  run();
  const { node } = start(0).replica;
  assert.equal(node.votedFor, 1);
  assert.deepEqual(node.confState().voters, [0, 1, 2]);
});
