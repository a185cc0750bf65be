import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { PrimaryBackupCluster } from '../support/primary-backup.ts';
import { ProcessCluster } from '../support/processes.ts';

process.env['NODE_OPTIONS'] = `--import=${new URL('../support/slow-values.js', import.meta.url).href}`;

/** Of a millisecond each: longer than anybody waits for a server that is silent. */
const WRITES = 1_200;
/** Where other tests run, they may take longer than a disk may stall by default. */
const PATIENT = { diskStallMsMax: 20_000 };

/** Writes that go into the log together, and keep one server from everything else, or all. */
async function keepBusy(servers: ProcessCluster, id: number, slowOnes: 'it' | 'all'): Promise<void> {
  const value = `slow in ${slowOnes === 'all' ? 'all' : servers.pid(id)}`;
  await using client = await connect({ servers: `127.0.0.1:${servers.address(id).ClientPort}` });
  const beganMs = performance.now();
  await Promise.all(Array.from({ length: WRITES }, (_, i) => client.put(`k${i}`, value)));
  assert.ok(performance.now() - beganMs >= WRITES, 'it was kept busy');
  // The others execute them later, and take this one when they are done.
  await client.put('after', 'v');
  await servers.converged();
}

for (const [slowOnes, who] of [
  ['it', 'it executes'],
  ['all', 'all execute'],
] as const) {
  test(`a leader stays while ${who} an entry for longer than the election timeout`, async () => {
    await using cluster = await ProcessCluster.create(3, PATIENT);
    cluster.startAll();
    const leader = await cluster.leader();
    const { term } = await cluster.converged();
    await keepBusy(cluster, leader, slowOnes);
    assert.equal((await cluster.converged()).term, term);
  });

  test(`a primary stays while ${who} an entry for longer than the monitors wait for a ping`, async () => {
    const timings = { ...PATIENT, pingIntervalMs: 100, deadPings: 7 };
    await using cluster = await PrimaryBackupCluster.create(2, 1, undefined, timings);
    await cluster.startAll();
    const { primary, view } = await cluster.inSync();
    assert.ok(primary !== null);
    await keepBusy(cluster.servers, primary, slowOnes);
    assert.equal((await cluster.inSync()).view, view);
  });
}
