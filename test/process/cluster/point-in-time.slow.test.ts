/** A continuous backup runs through mixed protocols and faults. Each restored point must equal what clients read at that point. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Redis } from 'ioredis';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { silentReporter } from '#dist/common/reporter.js';
import { withSource } from '#dist/backup/source.js';
import { connect, type Client } from '#dist/client/index.js';
import { decodeRecord } from '#dist/state/format/records.js';
import { restorable, startBackup, succeeds } from '../../support/continuous-backup.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import {
  assertSameContents,
  contentsOf,
  fillRandomly,
  redisClient,
  redisCluster,
} from '../../support/redis-data.ts';

const SEED = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);

interface Store {
  readonly client: Client;
  readonly redis: Redis;
}

async function plainKeys(client: Client, at?: number): Promise<string[]> {
  const lines = [];
  for await (const { key, version, value } of client.range({ prefix: 'k/', ...(at !== undefined && { at }) }))
    lines.push(`${key} ${version} ${Buffer.from(value).toString()}`);
  return lines;
}

const stateOf = async ({ client, redis }: Store): Promise<Record<string, unknown>> => ({
  ...(await contentsOf(redis)),
  'plain keys': await plainKeys(client),
  'all users': (await client.access.list()).users.map(({ name }) => name),
  'a setting': await redis.call('CONFIG', 'GET', 'redisScriptBytesMax'),
});

async function leaderOf(cluster: ProcessCluster): Promise<number> {
  const find = async () =>
    (await Promise.all(cluster.ids.map((id) => cluster.status(id)))).find(
      (row) => row !== null && row.id === row.leaderId,
    );
  return (await until('a server leads', find)).id;
}

/** Sends all writes at once, so that many share a log entry. */
async function writeRandomly(
  { client, redis }: Store,
  cluster: ProcessCluster,
  etcdPort: number,
  prng: Prng,
) {
  const key = () => `k/${prng.below(30)}`;
  const value = () => String(prng.uint32()).repeat(prng.chance(0.1) ? 300 : 1);
  const text = await cluster.client(await leaderOf(cluster));
  const etcd = async (method: string, body: object) => {
    const response = await fetch(`http://127.0.0.1:${etcdPort}/v3/kv/${method}`, {
      ...{ method: 'POST', body: JSON.stringify(body) },
      headers: { 'content-type': 'application/json', connection: 'close' },
    });
    assert.equal(response.status, 200, await response.text());
  };
  const script = "redis.call('rpush', KEYS[1], math.random(1e6), redis.call('time')[2])";
  const writes = [
    () => client.put(key(), value()),
    () => client.append(key(), value()),
    () => client.delete(key()),
    () => text.set(key(), value()),
    () => etcd('put', { key: btoa(key()), value: btoa(value()) }),
    () => etcd('deleterange', { key: btoa('k/1'), range_end: btoa('k/2') }),
    () => redis.spop('large:set', 3),
    () => redis.eval(script, 1, 'large:list'),
    () => redis.multi().xadd('large:stream', '*', 'f', value()).zpopmin('large:zset').exec(),
    () => redis.xreadgroup('GROUP', 'first', 'reader', 'COUNT', 2, 'STREAMS', 'large:stream', '>'),
    () => redis.set(key(), value(), 'PX', 3_800_000),
  ];
  await Promise.all([
    // This command goes through the log in slices.
    redis.set('sliced', Buffer.alloc(1_500_000, prng.below(256))),
    ...Array.from({ length: 100 }, () => writes[prng.below(writes.length)]!()),
    client.settings.set('redisScriptBytesMax', (200 + prng.below(100)) * 2 ** 20),
    client.access.setUser(`user${prng.below(100)}`, { roles: [] }),
  ]);
  text.close();
}

/** Returns a time on the cluster's clock that lies after all earlier writes, and before all later ones. */
async function quietTime(redis: Redis): Promise<string> {
  const now = async () =>
    redis.time().then(([seconds, micros]) => Number(seconds) * 1_000 + Number(micros) / 1_000);
  const timeMs = await now();
  await until('the clock has advanced', async () => (await now()) > timeMs + 100);
  return new Date(timeMs).toISOString();
}

async function plainKeysIn(location: string, version: number): Promise<{ version: number; lines: string[] }> {
  return withSource(
    location,
    { to: { by: 'version', value: version }, verify: true, reporter: silentReporter },
    async (source) => {
      const file = await source.open();
      const lines = [];
      for await (const { entries } of file.blocks())
        for (const [key, bytes] of entries.filter(([key]) => key.startsWith('kk/'))) {
          const record = decodeRecord(bytes);
          lines.push(`${key.slice(1)} ${record.version} ${Buffer.from(record.value).toString()}`);
        }
      return { version: file.head.version, lines };
    },
  );
}

for (const engine of ['raft', 'primary-backup'])
  test(`${engine}, seed ${SEED}: each restored point equals the state at that point`, async (t) => {
    const prng = createPrng(SEED);
    const ports = await freePorts(6);
    const layout = engine === 'raft' ? 3 : { size: 2, monitors: 1 };
    const cluster = await ProcessCluster.create(layout, {}, (id) => ({
      RedisPort: ports[id],
      EtcdPort: ports[3 + id],
    }));
    t.after(() => cluster[Symbol.asyncDispose]());
    await cluster.launch();
    await using client = await connect({
      servers: cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`),
      timeout: 60_000,
    });
    const location = join(cluster.folder, 'backup');
    mkdirSync(location);
    await fillRandomly(redisClient(t, ports[0]!), SEED);
    const start = () => startBackup(cluster, location, '--every', '10s');
    let backup = start();
    const first = (await restorable(location, 1)).start.version;

    const restart = async (...ids: number[]) => {
      await cluster.kill('SIGKILL', ...ids);
      cluster.start(...ids);
    };
    const faults = [
      async () => restart(await leaderOf(cluster)),
      () => restart(...cluster.ids),
      async () => void start(),
      async () => {
        backup.process.kill('SIGKILL');
        await client.put('k/missed', 'while no backup runs');
        backup = start();
      },
    ];
    const points = [];
    while (faults.length > 0) {
      await faults.splice(prng.below(faults.length), 1)[0]!();
      await (cluster.hasMonitors ? cluster.monitors.inSync() : cluster.leader());
      await cluster.converged();
      const server = prng.below(cluster.ids.length);
      const store = { client, redis: redisClient(t, ports[server]!) };
      await writeRandomly(store, cluster, ports[3 + server]!, prng);
      points.push({ state: await stateOf(store), time: await quietTime(store.redis) });
      await client.put('k/later', String(points.length));
    }
    const before = (await client.put('k/before', '')).version;
    await client.batch(['k/a', 'k/b', 'k/c'].map((key) => ({ op: 'put', key, value: 'atomic' })));
    const period = await restorable(location, before + 3);
    assert.equal(period.start.version, first, 'no fault has caused a gap');

    for (const { state, time } of points) {
      const target = await redisCluster(t);
      await succeeds('restore', location, '--to', time, '--config', target.cluster.configFile);
      await using restored = await connect({ servers: `127.0.0.1:${target.ports.ClientPort}` });
      assertSameContents(await stateOf({ client: restored, redis: target.redis }), state);
      assert.ok((await restored.put('new', '')).version > before + 3);
    }
    for (let count = 0; count < 8; count++) {
      const version = first + prng.below(before - first);
      const restored = await plainKeysIn(location, version);
      // The largest transaction deletes 11 keys.
      assert.ok(restored.version <= version && restored.version > version - 11);
      assert.deepEqual(restored.lines, await plainKeys(client, restored.version), `version ${version}`);
    }
    const inside = await plainKeysIn(location, before + 2);
    assert.deepEqual(
      inside,
      { version: before, lines: await plainKeys(client, before) },
      'a transaction is never split',
    );
  });
