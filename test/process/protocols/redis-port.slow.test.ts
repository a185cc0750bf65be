/** The Redis port of real servers. src/server/protocols/redis/ has the tests of its commands. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLOSED, RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

/** Uses everything that involves a second server. */
async function useTwoServers([first = 0, second = 0]: readonly number[], masterName: string): Promise<void> {
  await until('both servers accept writes', async () => {
    using one = new RawRedis(first);
    using other = new RawRedis(second);
    return (await one.call('SET a 1')) === '+OK' && (await other.call('GET a')) === '$1 1';
  });
  using redis = new RawRedis(first);
  using subscriber = new RawRedis(second);
  using worker = new RawRedis(second);
  await subscriber.expect(['CLIENT SETNAME listener', '+OK'], ['SUBSCRIBE c', /:1$/]);
  worker.send('BLPOP q 0');
  await until('the worker is listed', async () =>
    /flags=b .*cmd=blpop/.test(await redis.call('CLIENT LIST')),
  );
  await redis.expect(
    ['PUBLISH c m', ':1'],
    ['RPUSH q job', ':1'],
    ['WAIT 1 0', ':1'],
    [
      `SENTINEL master ${masterName}`,
      new RegExp(`port \\$\\d (${first}|${second}) .*num-other-sentinels \\$1 1 `),
    ],
  );
  assert.deepEqual(
    [await subscriber.next(), await worker.next()],
    ['*3 $7 message $1 c $1 m', '*2 $1 q $3 job'],
  );
  await redis.expect(['CLIENT KILL TYPE pubsub', ':1']);
  assert.equal(await subscriber.next(), CLOSED);
  await worker.expect(['HELLO 3', /^%/], ['CLIENT TRACKING ON', '+OK'], ['GET a', '$1 1']);
  await redis.call('MSET a 2 another-key 2');
  assert.equal(await worker.next(), '>2 $10 invalidate *1 $1 a');
  const [, , cursor] = (await redis.call('SCAN 0 COUNT 1')).split(' ');
  await worker.expect([`SCAN ${cursor}`, '*2 $1 0 *1 $11 another-key']);
  await redis.expect([`CLIENT KILL LADDR 127.0.0.1:${second} FLAGS t`, ':1']);
  assert.equal(await worker.next(), CLOSED);
}

test('two Raft servers with client threads share their Redis clients, channels and keys', async () => {
  const ports = await freePorts(2);
  const settings = { clientThreads: 1, redisMasterName: 'mymaster', redisVersion: '7.4.0' };
  await using cluster = await ProcessCluster.create(2, settings, (id) => ({ RedisPort: ports[id] }));
  cluster.startAll();
  await useTwoServers(ports, 'mymaster');
  using redis = new RawRedis(ports[0]!);
  await redis.expect(['HELLO', /version \$5 7\.4\.0 /], ['INFO server', /redis_version:7\.4\.0 /]);
});

test('a primary and its backup share their Redis clients, channels and keys', async () => {
  const ports = await freePorts(2);
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 }, {}, (id) => ({
    listen: [`redis:${ports[id]}`],
  }));
  await cluster.launch();
  await useTwoServers(ports, 'kvraft');
});

test('the metrics count Redis connections, blocked clients, subscriptions and commands', async () => {
  const [redisPort = 0, httpPort = 0] = await freePorts(2);
  await using cluster = await ProcessCluster.create(1, {}, () => ({
    RedisPort: redisPort,
    HttpPort: httpPort,
  }));
  cluster.startAll();
  await cluster.leader();
  using subscriber = new RawRedis(redisPort);
  using worker = new RawRedis(redisPort);
  await subscriber.expect(['SUBSCRIBE a', /:1$/], ['SUBSCRIBE b', /:2$/], ['PSUBSCRIBE c*', /:3$/]);
  worker.send('BLPOP q 0');
  const metrics = await until('the worker is blocked', async () => {
    const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
    return /^kvraft_redis_blocked_clients 1$/m.test(text) && text;
  });
  assert.match(metrics, /^kvraft_redis_connections 2$/m);
  assert.match(metrics, /^kvraft_redis_subscriptions 3$/m);
  assert.match(metrics, /^kvraft_redis_commands_total\{command="subscribe"\} 2$/m);
});
