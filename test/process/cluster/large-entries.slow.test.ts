import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, useProductionTimeouts } from '../../support/processes.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { BLOCKED_MS, SLOW_ARGUMENT } from '../../support/slow-arguments.ts';

useProductionTimeouts();

process.env['NODE_OPTIONS'] = ['slow-values', 'slow-arguments']
  .map((name) => `--import=${new URL(`../../support/${name}.js`, import.meta.url).href}`)
  .join(' ');

/** Each write takes 2 ms to apply, so together they exceed every failure detection timeout. */
const WRITES = 1_200;
/** A busy machine can pause a server for longer than the default disk stall limit. */
const PATIENT = { diskStallMsMax: 20_000 };
/** Both engines detect a failure within 2 s. Shorter timeouts can expire while other tests use the processors. */
const RAFT = { ...PATIENT, electionTimeoutMs: 1_000 };
const PRIMARY_BACKUP = { ...PATIENT, pingIntervalMs: 100, deadPings: 18 };

/** Sends a batch of writes that blocks one server, or all of them, while it is applied. */
async function keepBusy(servers: ProcessCluster, id: number, slowOnes: 'it' | 'all'): Promise<void> {
  const value = `slow in ${slowOnes === 'all' ? 'all' : servers.pid(id)}`;
  const address = `127.0.0.1:${servers.address(id).ClientPort}`;
  await using client = await connect({ servers: address, timeout: 30_000 });
  const beganMs = performance.now();
  await Promise.all(Array.from({ length: WRITES }, (_, i) => client.put(`k${i}`, value)));
  assert.ok(performance.now() - beganMs >= 2 * WRITES, 'the server was kept busy');
  // The other servers apply the batch later, and this write after it.
  await client.put('after', 'v');
  await servers.converged();
}

for (const [slowOnes, who] of [
  ['it', 'it applies'],
  ['all', 'all servers apply'],
] as const) {
  test(`a leader keeps its role while ${who} an entry for longer than the election timeout`, async () => {
    await using cluster = await ProcessCluster.create(3, RAFT);
    cluster.startAll();
    const leader = await cluster.leader();
    const { term } = await cluster.converged();
    await keepBusy(cluster, leader, slowOnes);
    assert.equal((await cluster.converged()).term, term);
  });

  test(`a primary keeps its role while ${who} an entry for longer than the ping timeout`, async () => {
    await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 }, PRIMARY_BACKUP);
    await cluster.launch();
    const { primary, view } = await cluster.monitors.inSync();
    assert.ok(primary !== null);
    await keepBusy(cluster, primary, slowOnes);
    assert.equal((await cluster.monitors.inSync()).view, view);
  });
}

test('a leader keeps its role while it encodes and decodes a command with very many arguments', async () => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, RAFT, (id) => ({ RedisPort: ports[id] }));
  cluster.startAll();
  using redis = new RawRedis(ports[await cluster.leader()]!);
  await redis.until('del ready', /^:0$/);
  const { term } = await cluster.converged();
  const members = Array.from({ length: 60_000 }, (_, at) => String(at).padEnd(40, '.'));
  const beganMs = performance.now();
  await redis.expect([['srem', 'k', ...members, SLOW_ARGUMENT], ':0']);
  assert.ok(performance.now() - beganMs >= 2 * BLOCKED_MS, 'the server was kept busy');
  assert.equal((await cluster.converged()).term, term);
});
