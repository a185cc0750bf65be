import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Client } from './client.ts';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import { openClient } from './open-client.ts';

test('openClient tracks a client in the given set until it is closed', async () => {
  const { scheduler, process, prng, dial } = new FakeCluster(1);
  const clients = new Set<Client>();
  const opening = openClient({ servers: 'fake:8000' }, { clock: process.clock, prng, dial }, clients);
  assert.equal(clients.size, 1);
  scheduler.runFor(1_000);
  const client = await opening;
  assert.deepEqual([...clients], [client]);
  const closing = client.close();
  assert.equal(clients.size, 0);
  scheduler.runFor(1_000);
  await closing;
});
