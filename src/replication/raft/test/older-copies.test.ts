import assert from 'node:assert/strict';
import { test } from 'node:test';
import { initialOf } from '#test/support/replication/raft/messages.js';
import { Solo } from '#test/support/replication/raft/solo.js';

test('a follower answers no read from committed entries that the leader lacks', () => {
  const initial = initialOf([1], { terms: [1, 1, 1] }, [2]);
  const solo = new Solo(2, { ...initial, hardState: { ...initial.hardState, commitIndex: 3 } });
  const envelope = { from: 1, to: 2, term: 5 };
  solo.step({ ...envelope, type: 'Heartbeat', leaderCommit: 0, readRound: 0 });
  solo.node.call((raw) => raw.readIndex(7));
  solo.raw.step({ ...envelope, type: 'ReadIndexResponse', context: 7, index: 2, stampMs: 0 });
  assert.deepEqual(solo.raw.ready().readStates, []);
  assert.equal(solo.raw.logFault?.kind, 'diverged');
});
