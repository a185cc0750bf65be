import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SlowestFollower } from './slowest-follower.ts';

/** A follower whose entries have one byte each. Server 3 is disconnected. */
function server() {
  const peers: { member: number; state: string; matchIndex: number }[] = [];
  const node = { id: 0, role: 'follower', firstIndex: 101, lastIndex: 500, progress: () => peers };
  const slowest = new SlowestFollower({
    node,
    wal: {
      entries: {
        bytesAfter: (index: number) => node.lastIndex - index,
        indexBefore: (bytes: number) => node.lastIndex - bytes,
      },
    },
    transport: { connected: (id: number) => id !== 3 },
  } as never);
  return { node, peers, slowest };
}

test('the leader announces the slowest follower that is connected and can catch up from the log', () => {
  const { peers, slowest } = server();
  assert.equal(slowest.announce(), 500);
  for (const [member, matchIndex] of [450, 400, 50, 200].entries())
    peers.push({ member: [1, 2, 4, 3][member]!, state: 'replicate', matchIndex });
  assert.equal(slowest.announce(), 400);
});

test('a follower keeps the log for the announced lag, and not for all writes since the announcement', () => {
  const { node, slowest } = server();
  assert.equal(slowest.keptAfter(10, 1_000), Infinity);
  slowest.observe(400);
  assert.deepEqual([slowest.keptAfter(10, 1_000), slowest.keptAfter(10, 50)], [400, 450]);
  node.lastIndex = 1_000;
  assert.equal(slowest.keptAfter(10, 1_000), 790);
});

test('a new leader keeps that log until it knows what its followers have', () => {
  const { node, peers, slowest } = server();
  slowest.observe(400);
  node.role = 'leader';
  peers.push({ member: 1, state: 'probe', matchIndex: 0 });
  assert.deepEqual([slowest.announce(), slowest.keptAfter(10, 1_000)], [400, 400]);
  peers[0] = { member: 1, state: 'replicate', matchIndex: 420 };
  assert.deepEqual([slowest.announce(), slowest.keptAfter(10, 1_000)], [420, Infinity]);
});
