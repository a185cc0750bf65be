import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';
import { EtcdClient } from '../../support/server/protocols/etcd/etcd.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { cannotSlowDisks } from '../../support/slow-disk.ts';

useProductionTimeouts();

/** Halves the time until a handover, and rules out an election for any other reason. */
const HANDOVER = { diskStallMsMax: 1_000, electionTimeoutMs: 1_000 };

async function checkHandover(cluster: ProcessCluster, leader: number): Promise<void> {
  const other = (leader + 1) % 3;
  const client = await cluster.client(other);
  using _ = cluster.throttle(leader);
  await until('another server leads', async () => {
    assert.match(await client.set('key', 'value'), /^OK/);
    return ((await cluster.status(other))?.leaderId ?? leader) !== leader;
  });
  assert.equal((await cluster.status(leader))?.health?.handover?.reason, 'throttled');
  assert.match(await client.set('key', 'value'), /^OK/);
  client.close();
}

test('a throttled leader hands over without failing a write', async () => {
  await using cluster = await ProcessCluster.create(3, HANDOVER);
  cluster.startAll();
  await checkHandover(cluster, await cluster.leader());
});

test('a throttled primary hands over without failing a write', async () => {
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 1 }, HANDOVER);
  const { id: primary } = await cluster.launch();
  await checkHandover(cluster, primary);
});

test('requests and connections outlast a failover on slow disks', { skip: cannotSlowDisks() }, async (t) => {
  const ports = await freePorts(9);
  const portsOf = (id: number) => ({
    RedisPort: ports[id]!,
    EtcdPort: ports[3 + id]!,
    HttpPort: ports[6 + id]!,
  });
  // The election takes longer than both the request timeout and six election timeouts.
  const timeouts = { requestTimeoutMs: 2_000, electionTimeoutMs: 200, heartbeatIntervalMs: 50 };
  await using cluster = await ProcessCluster.create(3, timeouts, portsOf);
  const disk = cluster.slowDisk(...cluster.ids);
  cluster.startAll();
  const leader = await cluster.leader();
  const follower = (leader + 1) % 3;
  const { RedisPort, EtcdPort, HttpPort } = portsOf(follower);
  const [redis, etcd, text] = [
    new RawRedis(RedisPort),
    new EtcdClient(EtcdPort),
    await cluster.client(follower),
  ];
  t.after(() => {
    redis.socket.destroy();
    etcd.close();
    text.close();
  });
  const { ID } = await etcd.ask('etcdserverpb.Lease', 'LeaseGrant', { TTL: 4 });
  await redis.expect(['set before 1', '+OK']);
  // No server has measured a slow sync when the requests arrive.
  disk.delay(800);
  await cluster.kill('SIGKILL', leader);
  await until('the leader is gone', async () => (await cluster.status(follower))?.leaderId !== leader);
  const [renewal, stored, response] = await Promise.all([
    etcd.ask('etcdserverpb.Lease', 'LeaseKeepAlive', { ID }),
    text.set('text', '1'),
    fetch(`http://127.0.0.1:${HttpPort}/v1/keys/http`, { method: 'PUT', body: '1' }),
    etcd.ask('etcdserverpb.KV', 'Range', { key: 'text' }),
    redis.expect(['incr before', ':2']),
  ]);
  assert.deepEqual([renewal.TTL, stored.slice(0, 2), response.ok], [4, 'OK', true]);
});
