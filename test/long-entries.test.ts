import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { PrimaryBackupCluster } from './support/primary-backup.ts';
import { ProcessCluster } from './support/processes.ts';

process.env['NODE_OPTIONS'] = `--import=${new URL('support/slow-values.js', import.meta.url).href}`;

/** Of a millisecond each: longer than anybody waits for a server that is silent. */
const WRITES = 1_200;

/** Writes that go into the log together, and keep this server from everything else. */
async function keepBusy(servers: ProcessCluster, id: number): Promise<void> {
  const value = `slow in ${servers.pid(id)}`;
  await using client = await connect({ servers: `127.0.0.1:${servers.address(id).ClientPort}` });
  const beganMs = performance.now();
  await Promise.all(Array.from({ length: WRITES }, (_, i) => client.put(`k${i}`, value)));
  assert.ok(performance.now() - beganMs >= WRITES, 'it was kept busy');
}

test('a leader stays while it executes an entry for longer than the election timeout', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  const leader = await cluster.leader();
  const { term } = await cluster.converged();
  await keepBusy(cluster, leader);
  assert.equal((await cluster.converged()).term, term);
});

test('a primary stays while it executes an entry for longer than the monitors wait for a ping', async () => {
  await using cluster = await PrimaryBackupCluster.create(3, 1, undefined, {
    pingIntervalMs: 100,
    deadPings: 7,
  });
  await cluster.startAll();
  const { primary, view } = await cluster.inSync();
  assert.ok(primary !== null);
  await keepBusy(cluster.servers, primary);
  assert.equal((await cluster.inSync()).view, view);
});
