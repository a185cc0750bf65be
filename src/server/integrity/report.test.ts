import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock, startServer } from '#test/support/replication/net/transport.js';
import { reportsOfServing } from './report.ts';

test('a server that fails a read barrier does not count for a repair', async (t) => {
  const report = { member: 1, hashes: [] };
  let isServing = false;
  const { address } = await startServer(t, {
    serverId: 1,
    clock: new ManualClock(),
    onAdmin: (request, respond) =>
      respond((request as { ask: string }).ask === 'serving' ? isServing : report),
  });
  assert.deepEqual(await reportsOfServing([address]), []);
  isServing = true;
  assert.deepEqual(await reportsOfServing([address]), [report]);
});
