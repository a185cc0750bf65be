import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServerStatus } from '../status.ts';
import { readOverview, type Overview } from './overview.ts';

const status = (id: number, more: Partial<ServerStatus> = {}): ServerStatus =>
  ({
    ...{ id, role: 'follower', term: 3, leaderId: 2, commitIndex: 100, lastApplied: 100 },
    ...{ clusterId: 'c', voters: [0, 1, 2], refusal: '', waiting: '' },
    ...more,
  }) as ServerStatus;

/** The status of a server with an empty data directory, which knows only its configuration. */
const emptied = (id: number): ServerStatus =>
  status(id, {
    ...{ term: 0, leaderId: null, commitIndex: 0, lastApplied: 0, clusterId: '' },
    waiting: 'the entries of cluster c',
  });

/** The overview as seen by server 2. A null status stands for a server that is down. */
const overviewOf = (own: ServerStatus, others: readonly (ServerStatus | null)[]): Promise<Overview> =>
  readOverview({
    clock: { wallMs: () => 0 },
    engine: 'raft',
    directory: { servers: [{ id: 0 }, { id: 1 }, { id: 2 }], addressOf: () => undefined },
    status: () => own,
    ask: async (server) => others[server],
  });

test('a running server that has lost its data counts as failed', async () => {
  const { bears, servers } = await overviewOf(status(2), [status(0), emptied(1)]);
  assert.equal(bears, '2 of 3 servers that vote answer: of these none may fail');
  assert.deepEqual(
    servers.map(({ isEmptied }) => isEmptied),
    [false, true, false],
  );
  assert.match(servers[1]?.waiting ?? '', /^its data folder is not the one that the others know/);

  const alone = await overviewOf(status(2, { leaderId: null }), [null, emptied(1)]);
  assert.match(alone.bears, /^1 of 3 servers that vote answers, and 2 must: /);
  assert.match(alone.servers[2]?.waiting ?? '', /2 must run, and only 1 does$/);
});

test('servers of a cluster that is not yet bootstrapped are not reported as having lost data', async () => {
  const { bears, servers } = await overviewOf(emptied(2), [emptied(0), emptied(1)]);
  assert.equal(bears, '3 servers vote, one may fail');
  assert.ok(servers.every(({ isEmptied, waiting }) => !isEmptied && waiting === 'the entries of cluster c'));
});
