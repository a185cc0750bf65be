/** Many subscriptions on real servers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { byTier } from '../../support/full.ts';
import { limitedCluster, withoutMemoryGroups } from '../../support/memory-groups.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

const MIB = 2 ** 20;
const BATCH = 1_000;

const batchAt = (from: number, prefix = ''): string[] =>
  Array.from({ length: BATCH }, (_, at) => `${prefix}${from + at}`);

/** Returns the last reply, which is an error if the command was refused. */
async function change(redis: RawRedis, command: string, names: readonly string[]): Promise<string> {
  let reply = await redis.call([command, ...names]);
  for (let left = names.length - 1; left > 0 && !reply.startsWith('-'); left--) reply = await redis.next();
  return reply;
}

test('one connection follows many channels, and all servers count them', { timeout: 600_000 }, async (t) => {
  const count = byTier(100_000, 100_000, 1_000_000);
  const ports = await freePorts(2);
  await using cluster = await ProcessCluster.create(2, { memoryBytesMax: 3_072 * MIB }, (id) => ({
    RedisPort: ports[id],
  }));
  cluster.startAll();
  await cluster.leader();
  using subscriber = new RawRedis(ports[0]!);
  using publisher = new RawRedis(ports[1]!);
  const timed = async (what: string, run: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    await run();
    t.diagnostic(`${what}: ${Math.round(performance.now() - startMs)} ms`);
  };
  const changeAll = async (command: string, end: number): Promise<void> => {
    for (let from = 0; from < end; from += BATCH)
      assert.match(await change(subscriber, command, batchAt(from)), /^\*3/);
  };
  await timed(`${count} subscriptions`, () => changeAll('SUBSCRIBE', count));
  await timed(`${BATCH} messages`, async () => {
    const channels = batchAt(count - BATCH);
    await publisher.expect(...channels.map((name) => [`PUBLISH ${name} x`, ':1'] as const));
    for (const name of channels) assert.match(await subscriber.next(), new RegExp(` ${name} \\$1 x$`));
  });
  await timed('unsubscribing from half', () => changeAll('UNSUBSCRIBE', count / 2));
  await publisher.expect([`PUBSUB NUMSUB 0 ${count / 2}`, /:0 .* :1$/]);
  subscriber.socket.destroy();
  const hasEnded = async (): Promise<boolean> =>
    (await publisher.call(`PUBSUB NUMSUB ${count - 1}`)).endsWith(':0');
  await timed('closing with the other half', () => until('the subscriptions have ended', hasEnded));
  await publisher.expect(['PUBSUB CHANNELS', '*0']);
  await cluster.converged();
});

test(
  'a server with 256 MiB refuses the subscriptions that do not fit',
  { skip: withoutMemoryGroups },
  async (t) => {
    const { cluster, ports, assertAlive } = await limitedCluster(t, 1, 256 * MIB, {});
    cluster.startAll();
    await cluster.leader();
    using other = new RawRedis(ports[0]!.RedisPort);
    for (const [command, prefix, min] of [
      ['SUBSCRIBE', 'a', 40_000],
      ['SUBSCRIBE', 'b'.repeat(2_000), 2_000],
      ['PSUBSCRIBE', 'c', 2_000],
    ] as const) {
      using redis = new RawRedis(ports[0]!.RedisPort);
      let [count, reply] = [-BATCH, ''];
      while (!reply.startsWith('-')) reply = await change(redis, command, batchAt((count += BATCH), prefix));
      assert.match(reply, /^-TRYAGAIN too many subscriptions/);
      assert.ok(count >= min, `${count} subscriptions`);
      await other.expect([`PUBLISH ${prefix}0 x`, ':1']);
      assert.match(await redis.next(), / x$/);
      redis.socket.destroy();
      await other.until('INFO stats', /pubsub_channels:0 pubsub_patterns:0/);
      await other.expect(['PUBSUB NUMPAT', ':0']);
    }
    assertAlive('the subscriptions');
  },
);
