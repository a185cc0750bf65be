import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { ManualClock, startServer } from '#test/support/replication/net/transport.js';
import { serverStatus } from '#test/support/server/problems/observations.js';
import type { ServerStatus } from '../status/status.ts';
import { foundingOf } from './first-founding.ts';

const recordOf = (name: string, changedAtMs: number) => ({
  administrators: [{ name, tokens: [] }],
  changedAtMs,
});
const statusOf = (id: number, more: Partial<ServerStatus>) =>
  serverStatus(id, { closed: 'no users', uptimeMs: 60_000, voters: [0, 1], ...more });

/** Decides on server 0. Server 1 has a newer record, and gives no answer to the request `unanswered`. */
async function decide(
  t: TestContext,
  own: Partial<ServerStatus>,
  unanswered: string,
  other: Partial<ServerStatus> = {},
) {
  const { address } = await startServer(t, {
    serverId: 1,
    clock: new ManualClock(),
    onAdmin(request, respond) {
      const { ask } = request as { ask: string };
      const answer =
        ask === 'status' ? statusOf(1, { isFirstStart: false, ...other }) : recordOf('current', 2);
      respond(ask === unanswered ? null : answer);
    },
  });
  return foundingOf(statusOf(0, own), { administrators: recordOf('revoked', 1) }, [address]);
}

test('a lost cluster is founded again only with the records of all its servers', async (t) => {
  const lost = { isFirstStart: false };
  for (const unanswered of ['status', 'administrators'])
    assert.equal(await decide(t, lost, unanswered), 'undecided');
  assert.deepEqual(await decide(t, lost, ''), { administrators: [{ name: 'current', tokens: [] }] });
});

test('a cluster is not taken for new while a connected server has not responded', async (t) => {
  assert.equal(await decide(t, { isFirstStart: true, connectedServers: [1] }, 'status'), 'undecided');
  assert.equal(await decide(t, { isFirstStart: true, connectedServers: [] }, 'status'), 'new');
});

test('the status of a server counts even if its record is missing', async (t) => {
  const own = { isFirstStart: true, connectedServers: [] };
  assert.equal(await decide(t, own, 'administrators'), 'undecided');
  assert.equal(await decide(t, own, 'administrators', { isFirstStart: true, closed: '' }), 'undecided');
  assert.equal(await decide(t, own, 'administrators', { isFirstStart: true }), 'new');
});
