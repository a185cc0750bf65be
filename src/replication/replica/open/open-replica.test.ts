import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { openReplica } from './open-replica.ts';
import { defaultReplicaOptions } from '../options.ts';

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
  replica.peers.onMessage(1, { ...vote, lastLogIndex: 0, lastLogTerm: 0 });
  run();
  const { node } = start(0).replica;
  assert.equal(node.votedFor, 1);
  assert.deepEqual(node.confState().voters, [0, 1, 2]);
});

test('a new cluster with a long election timeout holds its first election soon after all servers have connected', () => {
  const { newProcess, run, sent } = lonelyServer();
  const options = { ...defaultReplicaOptions, electionTimeoutMs: 60_000 };
  const start = () => {
    const { replica } = openReplica({ ...newProcess([0, 1, 2]), options });
    replica.start();
    return replica;
  };
  const voteRequestsWithin = (ms: number): number => {
    run(ms);
    return sent.splice(0).filter(({ type }) => type === 'RequestVote').length;
  };
  const replica = start();
  replica.peers.onConnected(1);
  assert.equal(voteRequestsWithin(10_000), 0, 'a server is missing');
  replica.peers.onConnected(2);
  assert.equal(voteRequestsWithin(2_000), 2);
  replica.peers.onConnected(2);
  assert.equal(voteRequestsWithin(10_000), 0, 'later attempts use the configured timeout');

  const vote = { type: 'RequestVote', from: 1, to: 0, term: 1, preVote: false, transfer: false } as const;
  replica.peers.onMessage(1, { ...vote, lastLogIndex: 0, lastLogTerm: 0 });
  run();
  const restarted = start();
  for (const peer of [1, 2]) restarted.peers.onConnected(peer);
  assert.equal(voteRequestsWithin(10_000), 0, 'a leader may exist');
});
