/** A session keeps an unacknowledged reply, which can be larger than any message, in the replicated state. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { limits } from '#dist/common/limits.js';
import { connect } from '#dist/client/index.js';
import { redisOf } from '#dist/client/collections.js';
import { Command } from '../../support/command.ts';
import { assertSuccess, restorable, startBackup, succeeds } from '../../support/continuous-backup.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient } from '../../support/redis-data.ts';

const ELEMENT = Buffer.alloc(1_000_000, 'a pattern of 23 letters');
const ELEMENTS = Math.ceil(limits.frameBytesMax / ELEMENT.length) + 1;
/** The transfer takes about 7 s, and several times as long on a busy machine. */
const SNAPSHOT_MS_MAX = 180_000;
const SETTINGS = { diskStallMsMax: 20_000, logBytesMax: 1024 * 1024 };

test('a recorded reply that exceeds a frame reaches its client, a rebuilt server and a continuous backup', async (t) => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, SETTINGS, (id) => ({
    RedisPort: ports[id],
  }));
  cluster.startAll();
  const leader = await cluster.leader();
  const rebuilt = cluster.ids.find((id) => id !== leader)!;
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

  await fill('jobs');
  // A server acknowledges a large reply at once, but a typed client only with its next write.
  await using client = await connect({ servers: `127.0.0.1:${cluster.address(leader).ClientPort}` });
  const pop = redisOf(client, t.signal, {}).send(0, [['LPOP', 'jobs', `${ELEMENTS}`]]);
  await assert.rejects(pop, /executed, but the reply exceeds/);

  await t.test('snapshot', async () => {
    let laterBytes = 0;
    const other = redisClient(t, ports[rebuilt]!);
    await until('the log no longer has the write', async () => {
      await other.set('filler', ELEMENT);
      laterBytes += ELEMENT.length;
      return (await cluster.status(leader))!.logBytes < laterBytes;
    });
    other.disconnect();
    await cluster.kill('SIGKILL', rebuilt);
    cluster.startRebuild(rebuilt);
    await until(
      'the rebuilt server is a voter',
      async () => (await cluster.status(leader))?.members.includes(65_536 + rebuilt),
      SNAPSHOT_MS_MAX,
    );
    await cluster.converged();
    assert.equal(cluster.running.length, 3, 'no server exited');
    const { servers } = JSON.parse(await succeeds('du', '--json', '--config', cluster.configFile));
    const { liveBytes } = servers.find(({ server }: { server: number }) => server === rebuilt);
    assert.ok(liveBytes > limits.frameBytesMax, 'the rebuilt server has the reply');
  });

  await t.test('continuous backup', async () => {
    const location = join(cluster.folder, 'backup');
    mkdirSync(location);
    startBackup(cluster, location);
    await restorable(location, 1);
    // The verification installs the same snapshot.
    assertSuccess(await new Command('backup', '--verify', location).ended(SNAPSHOT_MS_MAX));
  });
});
