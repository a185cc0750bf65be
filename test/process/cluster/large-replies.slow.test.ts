/** The reply to a write can be larger than any message. No session stores it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '#dist/common/limits.js';
import { connect } from '#dist/client/index.js';
import { redisOf } from '#dist/client/collections.js';
import { succeeds } from '../../support/continuous-backup.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient } from '../../support/redis-data.ts';

const ELEMENT = Buffer.alloc(1_000_000, 'a pattern of 23 letters');
const ELEMENTS = Math.ceil(limits.frameBytesMax / ELEMENT.length) + 1;
/** The transfer takes about 7 s, and several times as long on a busy machine. */
const SNAPSHOT_MS_MAX = 180_000;
const SETTINGS = { diskStallMsMax: 20_000, logBytesMax: 1024 * 1024 };

test('large replies reach their clients, and stay out of the state', async (t) => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, SETTINGS, (id) => ({
    RedisPort: ports[id],
  }));
  cluster.startAll();
  const leader = await cluster.leader();
  const redis = redisClient(t, ports[leader]!);
  await redis.set('kept', 'value');
  const fill = async (list: string) => {
    for (let i = 0; i < ELEMENTS; i++) await redis.rpush(list, ELEMENT);
  };
  await t.test('Redis port', async () => {
    await fill('popped');
    const popped = await redis.lpopBuffer('popped', ELEMENTS);
    assert.equal(popped?.filter((element) => element.equals(ELEMENT)).length, ELEMENTS);
  });

  await using client = await connect({ servers: `127.0.0.1:${cluster.address(leader).ClientPort}` });
  await t.test('typed client', async () => {
    await fill('jobs');
    const pop = redisOf(client, t.signal, {}).send(0, [['LPOP', 'jobs', `${ELEMENTS}`]]);
    await assert.rejects(pop, /executed, but the reply exceeds/);
  });

  await t.test('many typed clients with values of the largest size', async () => {
    const servers = cluster.ids.map((id) => `127.0.0.1:${cluster.address(id).ClientPort}`).join();
    const valueOf = (byte: number): Buffer => Buffer.alloc(limits.valueBytesMax, byte);
    await client.put('swapped', valueOf(0));
    const clients = await Promise.all(
      Array.from({ length: 24 }, () => connect({ servers, timeout: 60_000 })),
    );
    t.after(() => Promise.all(clients.map((each) => each.close())));
    const olds = await Promise.all(clients.map((each, at) => each.getset('swapped', valueOf(at + 1))));
    const last = await client.get('swapped');
    assert.equal(
      new Set([...olds.map(({ previous }) => previous?.value[0]), last?.value[0]]).size,
      clients.length + 1,
    );
  });

  await t.test('snapshot', async () => {
    // The log is so short that a follower may be receiving a snapshot, and the quorum needs that follower.
    const { leaderId } = await cluster.settled({ timeoutMs: SNAPSHOT_MS_MAX });
    const rebuilt = cluster.ids.find((id) => id !== leaderId)!;
    await cluster.kill('SIGKILL', rebuilt);
    cluster.startRebuild(rebuilt);
    const { members } = await cluster.settled({ timeoutMs: SNAPSHOT_MS_MAX });
    assert.ok(members.includes(65_536 + rebuilt), 'the rebuilt server is a voter');
    assert.equal(cluster.running.length, 3, 'no server exited');
    await until('the popped elements are no longer stored', async () => {
      const { servers } = JSON.parse(await succeeds('du', '--json', '--config', cluster.configFile));
      return servers.every(({ liveBytes }: { liveBytes: number }) => liveBytes < limits.frameBytesMax / 2);
    });
  });
});
