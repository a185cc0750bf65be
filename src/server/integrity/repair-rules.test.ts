import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../replication/raft/types.ts';
import { catchUpObstacle, discardObstacle, repairObstacle } from './repair-rules.ts';
import type { IntegrityReport } from './report.ts';

type Fields = Partial<IntegrityReport>;

const address = { host: 'a', logPort: 1, clients: [] };
const own = { serverId: 0, address, identity: { member: 0, clusterId: 'c' } };
const common = {
  clusterId: 'c',
  isSound: true,
  members: [0, 1, 2],
  voters: [0, 1, 2],
  quorum: 2,
  firstIndex: 1,
  stateBytes: 0,
  addresses: [],
  hashes: [],
};
const reports = (leader: Fields, follower: Fields): IntegrityReport[] => [
  { ...common, member: 1, isLeader: true, ...leader },
  { ...common, member: 2, isLeader: false, ...follower },
];

test('a server is repaired only if undamaged voters form a quorum without it', () => {
  assert.equal(repairObstacle(own, reports({}, {})), '');
  const cases: [Fields, Fields, RegExp][] = [
    [{ isSound: false }, {}, /is the leader/],
    [{ isLeader: false }, {}, /is the leader/],
    [{}, { isSound: false }, /has found 1/],
    [{}, { member: memberId(2, 1) }, /has found 1/],
    [{}, { clusterId: 'other' }, /has found 1/],
    [{}, { voters: [] }, /has found 1/],
    [{ voters: [] }, {}, /has found 0/],
  ];
  for (const [leader, follower, obstacle] of cases)
    assert.match(repairObstacle(own, reports(leader, follower)), obstacle);
});

test('a repair never joins another cluster, undoes a removal or displaces a newer incarnation', () => {
  assert.match(
    repairObstacle(own, reports({ clusterId: 'other' }, { clusterId: 'other' })),
    /another cluster/,
  );
  for (const members of [
    [1, 2],
    [memberId(0, 1), 1, 2],
  ])
    assert.match(repairObstacle(own, reports({ members }, {})), /removed/);
  const withoutIdentity = (host: string): string =>
    repairObstacle(
      { ...own, identity: null },
      reports({ addresses: [{ id: 0, at: { ...address, host } }] }, {}),
    );
  assert.equal(withoutIdentity('a'), '');
  assert.match(withoutIdentity('b'), /moved/);
});

test('of two servers that have stopped at a request, only the first counts on the other', () => {
  const stopped = { isSound: false, isStopped: true };
  assert.equal(repairObstacle({ ...own, fatalIndex: 7 }, reports({ firstIndex: 8 }, stopped)), '');
  assert.match(
    repairObstacle({ ...own, fatalIndex: 7 }, reports({ firstIndex: 7 }, stopped)),
    /same entry again/,
  );
  assert.match(repairObstacle(own, reports({}, stopped)), /has found 1/);
  const last = { ...own, serverId: 2, identity: { member: 2, clusterId: 'c' }, fatalIndex: 7 };
  assert.match(repairObstacle(last, reports({}, { ...stopped, member: 0 })), /has found 1/);
});

test('a lagging server discards its data only if the snapshot then fits', () => {
  const MIB = 1024 * 1024;
  const obstacle = (free: number, discarded: number, kept = 0): string =>
    discardObstacle(
      { freeBytes: free * MIB, discardedBytes: discarded * MIB, keptBytes: kept * MIB },
      { stateBytes: 96 * MIB },
    );
  assert.equal(obstacle(40, 60), '');
  assert.match(obstacle(200, 60), /enough space again/);
  assert.match(obstacle(40, 50), /even one copy of the data needs 10 MiB more/);
  assert.match(obstacle(100, 0.1), /no data to discard/);
  assert.equal(obstacle(40, 60, 96), '');
  assert.match(obstacle(40, 50, 10), /files from before its rebuild/);
  assert.match(obstacle(100, 0.1, 96), /files from before its rebuild/);
  assert.match(obstacle(40, 50, 3), /even one copy of the data needs 7 MiB more/);
});

test('a lagging server names its lack of space even if the leader misses a read barrier, and then discards nothing', () => {
  const MIB = 1024 * 1024;
  const all = reports({ stateBytes: 96 * MIB }, {});
  const obstacle = (free: number, responding: IntegrityReport[], serving: IntegrityReport[]): string =>
    catchUpObstacle(
      own,
      { freeBytes: free * MIB, discardedBytes: 60 * MIB, keptBytes: 0 },
      responding,
      serving,
    );
  for (const serving of [[], all.slice(0, 1), all])
    assert.match(obstacle(4, all, serving), /needs 36 MiB more/);
  assert.match(obstacle(40, all, []), /has not confirmed in time/);
  assert.match(obstacle(40, all, all.slice(0, 1)), /has found 1/);
  assert.match(obstacle(40, [], []), /no undamaged server/);
  assert.equal(obstacle(40, all, all), '');
});
