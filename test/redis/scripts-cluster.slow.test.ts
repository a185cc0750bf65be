import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cachedDataVersionTag } from 'node:v8';
import { createServer } from '#dist/index.js';
import { REVEALING } from '#dist/kv/redis/lua/scripts.test-support.js';
import { RawRedis } from '#dist/protocols/redis/redis.test-support.js';
import { freePorts } from '../support/ports.ts';
import { ProcessCluster } from '../support/processes.ts';

/** Stores everything that could differ between servers, so that the state hash covers it. */
const STORING = `return redis.call('rpush', 'seen', cjson.encode((function() ${REVEALING.source} end)()))`;

test('long scripts cause no election, and a restarted server computes the same state', async () => {
  const ports = await freePorts(3);
  // On a busy machine, a script can outlast the default limit, at which a leader stops sending heartbeats.
  const settings = { diskStallMsMax: 60_000 };
  await using cluster = await ProcessCluster.create(3, settings, (id) => ({ RedisPort: ports[id] }));
  cluster.startAll();
  const leader = await cluster.leader();
  using client = new RawRedis(ports[leader]!);
  await client.until('set a 1', /OK/);
  const sha = (await client.call(['script', 'load', STORING])).slice(-40);
  const { term } = await cluster.converged();
  await client.expect(
    [`evalsha ${sha} 0`, ':1'],
    [['eval', `redis.call('del', 'seen') while true do end`, '0'], /work limit/],
    [['eval_ro', `return ('a'):rep(1000):find(('.-'):rep(10) .. 'b')`, '0'], /work limit/],
    [`evalsha ${sha} 0`, ':2'],
  );
  assert.equal((await cluster.converged()).term, term);

  // After a clean stop, the server has the text of the script and has never compiled it.
  const follower = (leader + 1) % 3;
  await cluster.kill('SIGTERM', follower);
  await client.expect([`evalsha ${sha} 0`, ':3']);
  cluster.start(follower);
  await client.expect([`evalsha ${sha} 0`, ':4']);
  await cluster.converged();
});

test('an embedded server runs scripts without changing the V8 flags of its program', async () => {
  const [port] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort: port }));
  const flagsTag = cachedDataVersionTag();
  await using server = await createServer({ id: 0, config: cluster.configFile });
  using client = new RawRedis(port!);
  await client.until('set a 1', /OK/);
  await client.expect([['eval', `return redis.call('incr', 'a')`, '0'], ':2']);
  assert.equal((await server.status()).keys, 1);
  assert.equal(cachedDataVersionTag(), flagsTag);
});
