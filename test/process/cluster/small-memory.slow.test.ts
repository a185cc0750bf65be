/** Clusters whose servers have a memory limit, as in a container. `memory-limits.slow.test.ts` tries every request on one server. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kvraft } from '../../support/command.ts';
import { soak } from '../../support/full.ts';
import { done } from '../../support/members.ts';
import { limitedCluster, withoutMemoryGroups as skip } from '../../support/memory-groups.ts';
import { anonymousBytesOf } from '../../support/process-usage.ts';
import { until } from '../../support/processes.ts';
import { QueueApplication, viaSentinels, withoutBullMq } from '../../support/queue-application.ts';
import { redisClient } from '../../support/redis-data.ts';

const MIB = 2 ** 20;
const SETTING = 'redisRequestMemoryBytesMax';
const CATCH_UP_MS = 180_000;

test('the limit of a request follows the smallest member, unless it is set', { skip }, async (t) => {
  const { cluster, ports, limit, assertAlive } = await limitedCluster(t, 3, 1_024 * MIB);
  const config = ['--config', cluster.configFile];
  cluster.startAll();
  await cluster.leader();
  const redis = redisClient(t, ports[0]!.RedisPort);
  const limitBecomes = (mib: number): Promise<unknown> =>
    until(`the limit is ${mib} MiB`, async () => {
      const [, value] = (await redis.config('GET', SETTING)) as string[];
      return Number(value) === mib * MIB;
    });
  const problems = async (): Promise<string> => (await kvraft('status', ...config)).stdout;
  await limitBecomes(346);
  for (let at = 0; at < 60; at++) await redis.rpush('jobs', Buffer.alloc(MIB, at));
  const drain = (): Promise<unknown> => redis.multi().lrangeBuffer('jobs', 0, -1).del('jobs').exec();

  await cluster.kill('SIGTERM', 2);
  limit(2, 256 * MIB, true);
  cluster.start(2);
  await limitBecomes(39);
  await assert.rejects(
    drain(),
    new RegExp(`nothing was executed: request less at once; the replicated setting ${SETTING}`),
  );
  assert.equal(await redis.llen('jobs'), 60);

  await done('settings', 'set', SETTING, '200MiB', ...config);
  await limitBecomes(200);
  await cluster.converged();
  const advice = /exhaust the memory of server 2.*?kvraft (settings reset \w+)/s.exec(await problems());
  await done(...(advice?.[1] ?? assert.fail('no advice')).split(' '), ...config);
  await limitBecomes(39);
  await cluster.converged();
  assert.doesNotMatch(await problems(), /exhaust the memory/);
  assertAlive('the refused drain');

  // A member that is down will have to apply the same requests.
  await cluster.kill('SIGKILL', 2);
  await cluster.leader();
  await assert.rejects(drain(), /nothing was executed/);
  await done('member', 'remove', '2', ...config);
  await limitBecomes(346);
  await drain();
  assert.equal(await redis.llen('jobs'), 0);
});

test(
  'servers of 384 MiB take the largest value, and refuse a command that they cannot hold',
  { skip },
  async (t) => {
    const { cluster, ports, assertAlive } = await limitedCluster(t, 3, 384 * MIB);
    cluster.startAll();
    await cluster.leader();
    const clients = ports.map(({ RedisPort }) => redisClient(t, RedisPort));
    const value = Buffer.alloc(16 * MIB, 'x');
    for (let round = 0; round < 3; round++)
      await Promise.all(clients.map((client, at) => client.set(`large:${at}`, value)));
    const redis = clients[0]!;
    assert.deepEqual(await redis.getBuffer('large:2'), value);
    const keys = Array.from({ length: 600_000 }, (_, at) => `session:${at}`);
    await assert.rejects(
      redis.del(keys),
      /exceeds the limit of \d+ bytes \(this server's memory is too small/,
    );
    assert.equal(await redis.del(keys.slice(0, 100_000).concat('large:0')), 1);
    await cluster.converged();
    assertAlive('the large values');
  },
);

test(
  'servers of 256 MiB survive a flood of large values, while a follower falls behind',
  { skip },
  async (t) => {
    const settings = { historyBytesMax: 64 * MIB, requestTimeoutMs: 300_000 };
    const { cluster, ports, assertAlive } = await limitedCluster(t, 3, 256 * MIB, settings);
    cluster.startAll();
    const leader = await cluster.leader();
    const value = Buffer.alloc(MIB / 2, 'x');
    const clients = Array.from({ length: 200 }, () => redisClient(t, ports[leader]!.RedisPort));
    const flood = (): Promise<unknown> =>
      Promise.all(clients.flatMap((redis, at) => [0, 1].map(() => redis.set(`key:${at}`, value))));
    const follower = (leader + 1) % 3;
    cluster.signal('SIGSTOP', follower);
    await flood().finally(() => cluster.signal('SIGCONT', follower));
    await flood();
    assert.equal((await cluster.converged(CATCH_UP_MS)).keys, 200);
    assertAlive('the flood');
  },
);

test(
  'servers of 256 MiB run BullMQ through a failover and a rebuild',
  { skip: skip || withoutBullMq },
  async (t) => {
    const { cluster, ports, assertAlive } = await limitedCluster(t, 3, 256 * MIB, {
      electionTimeoutMs: 1_500,
    });
    cluster.startAll();
    const leader = await cluster.leader();
    // The snapshot for the rebuild has the other queues' jobs.
    const redis = redisClient(t, ports[leader]!.RedisPort);
    const fill = `for id = ARGV[1], ARGV[1] + 999 do redis.call('hset', 'bull:old:' .. id, 'data', string.rep('x', 900)) end`;
    for (let id = 0; id < (soak ? 400_000 : 40_000); id += 1_000) await redis.eval(fill, 0, id);
    redis.disconnect();
    await using application = new QueueApplication(viaSentinels(ports.map(({ RedisPort }) => RedisPort)));
    const work = async (situation: string): Promise<void> => {
      const goal = application.processed.size + (soak ? 20_000 : 1_000);
      while (application.processed.size < goal) await application.progress(situation);
    };
    await work('with all servers');

    await cluster.kill('SIGKILL', leader);
    await work('after the leader was killed');
    cluster.startRebuild(leader);
    await until(
      'the rebuilt server votes',
      async () => {
        await application.progress('during the rebuild');
        const status = await cluster.status(leader);
        return status?.waiting === '' && status.learners.length === 0 && status.voters.includes(leader);
      },
      CATCH_UP_MS,
    );
    await work('after the rebuild');
    await application.drain();
    await cluster.converged(CATCH_UP_MS);
    assertAlive('the queue');
    const used = cluster.ids.map((id) => anonymousBytesOf(cluster.pid(id)!) >> 20);
    t.diagnostic(`${application.processed.size} jobs; the servers use ${used.join(', ')} MiB`);
  },
);
