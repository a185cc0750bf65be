import assert from 'node:assert/strict';
import { test } from 'node:test';
import { health, serverStatus } from '#test/support/server/problems/observations.js';
import { NO_PERMISSIONS } from '../../state/access/permissions.ts';
import type { ServerStatus } from '../status/status.ts';
import { readOverview, visibleOverview, type Overview } from './overview.ts';

const status = (id: number, more: Partial<ServerStatus> = {}): ServerStatus =>
  serverStatus(id, {
    role: 'follower',
    leaderId: 2,
    commitIndex: 100,
    lastApplied: 100,
    voters: [0, 1, 2],
    ...more,
  });

/** The status of a server with an empty data directory, which knows only its own configuration. */
const emptied = (id: number): ServerStatus =>
  status(id, {
    ...{ term: 0, leaderId: null, commitIndex: 0, lastApplied: 0, clusterId: '' },
    waiting: 'for the log entries of cluster c',
  });

/** The overview as seen by server 2. A null status stands for a server that is down. */
const overviewOf = (
  own: ServerStatus,
  others: readonly (ServerStatus | null)[],
  monitors: readonly (object | null)[] = [],
): Promise<Overview> =>
  readOverview({
    clock: { wallMs: () => 0 },
    engine: monitors.length === 0 ? 'raft' : 'primary-backup',
    monitors: monitors.map((monitor, id) => ({ id, ask: async () => monitor })),
    directory: { servers: [{ id: 0 }, { id: 1 }, { id: 2 }], addressOf: () => undefined },
    status: () => own,
    ask: async (server) => others[server],
  });

test('a running server that has lost its data counts as failed', async () => {
  const { bears, servers } = await overviewOf(status(2), [status(0), emptied(1)]);
  assert.equal(bears, '2 of 3 voters are up, so the cluster tolerates no failure');
  assert.deepEqual(
    servers.map(({ isEmptied }) => isEmptied),
    [false, true, false],
  );
  assert.match(servers[1]?.waiting ?? '', /^its data directory is empty or was replaced/);

  const alone = await overviewOf(status(2, { leaderId: null }), [null, emptied(1)]);
  assert.match(alone.bears, /^1 of 3 voters is up, but a quorum needs 2: /);
  assert.match(alone.servers[2]?.waiting ?? '', /2 of 3 voters must be running, but only 1 is$/);
  assert.deepEqual(
    visibleOverview(alone, { enforcedPermissions: null }).problems.map(({ code }) => code),
    ['no-quorum', 'server-without-data', 'server-down'],
  );
});

test('servers of a cluster that is not yet bootstrapped are not reported as having lost data', async () => {
  const { bears, servers } = await overviewOf(emptied(2), [emptied(0), emptied(1)]);
  assert.equal(bears, 'the cluster has 3 voters and tolerates 1 failure');
  assert.ok(
    servers.every(({ isEmptied, waiting }) => !isEmptied && waiting === 'for the log entries of cluster c'),
  );
});

test('the overview names a leader that only the responding server cannot reach', async () => {
  const follower = status(1, { leaderId: 0, connectedServers: [0, 2] });
  const { leaderId, servers } = await overviewOf(status(2, { leaderId: null }), [null, follower]);
  assert.deepEqual([leaderId, servers[1]?.waiting], [0, '']);
});

test('a server is catching up if it is behind by seconds, however many entries that is', async () => {
  const lagging = health({ followers: [{ id: 1, lagMs: 9_000, condition: 'lagging' }] });
  const leader = status(2, { commitIndex: 50_000, lastApplied: 50_000, ...lagging });
  const { servers } = await overviewOf(leader, [status(0), status(1, { lastApplied: 49_999 })]);
  assert.deepEqual(
    servers.map(({ waiting }) => waiting),
    ['', 'catching up: 9.0 s behind', ''],
  );
});

test('the problems of monitors are included, with their causes only for administrators', async () => {
  const monitor = {
    id: 0,
    program: '0.7.0',
    clones: [],
    failures: [{ task: 'tls-files', cause: '/etc/key', count: 1 }],
  };
  const overview = await overviewOf(status(2), [status(0), status(1)], [monitor, null]);
  const { problems } = visibleOverview(overview, { enforcedPermissions: null });
  assert.deepEqual(
    problems.map(({ code }) => code),
    ['task-failing', 'monitor-down'],
  );
  assert.match(problems[0]?.summary ?? '', /etc.key/);
  assert.doesNotMatch(
    JSON.stringify(visibleOverview(overview, { enforcedPermissions: NO_PERMISSIONS })),
    /etc.key/,
  );
});

test('each server has the lag that the leader measures', async () => {
  const lagging = health({ followers: [{ id: 0, lagMs: 9_000, condition: 'lagging' }] });
  const { servers } = await overviewOf(status(2, lagging), [status(0), status(1)]);
  assert.deepEqual(
    servers.map(({ lagMs }) => lagMs),
    [9_000, null, 0],
  );
});

test('the leader lags only if it is late in applying its own entries', async () => {
  const later = [status(0, { commitIndex: 103, lastApplied: 103 }), status(1, { lastApplied: 90 })];
  const lags = async (leader: object): Promise<unknown[]> =>
    (await overviewOf(status(2, leader), later)).servers.map(({ lag }) => lag);
  assert.deepEqual(await lags({}), [0, 13, 0]);
  assert.deepEqual(await lags({ lastApplied: 98, health: { followers: [], applyLagMs: 0 } }), [0, 13, 0]);
  assert.deepEqual(
    await lags({ lastApplied: 40, health: { followers: [], applyLagMs: 5_000 } }),
    [0, 13, 60],
  );
});

test('the advice for an expected server mentions the cluster secret only if that is required', async () => {
  const to = { host: 'new', logPort: 9_000, clients: ['kvraft:8000'] };
  for (const isRequired of [true, false]) {
    const { expected } = await readOverview({
      clock: { wallMs: () => 0 },
      engine: 'raft',
      monitors: [],
      directory: {
        servers: [{ id: 2 }],
        addressOf: () => ({ ...to, port: 1, secret: { isRequired, current: () => [] } }),
      },
      status: () => status(2, { places: [{ id: 3, at: null, to }] }),
      ask: async () => null,
    });
    assert.equal(JSON.stringify(expected).includes('copy the cluster secret'), isRequired);
  }
});
