/** Client-side caching, as far as it goes beyond one Redis server. The differential tester compares the rest with Valkey. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLOSED, redisStage, type RawRedis } from '#test/support/server/protocols/redis/redis.js';

/** An election on a busy machine would clear the caches. */
const STABLE = { electionTimeoutMs: 3_000 };
const ALL = '>2 $10 invalidate _';
const invalidation = (key: string): string => `>2 $10 invalidate *1 $${key.length} ${key}`;

async function track(redis: RawRedis, options = ''): Promise<RawRedis> {
  await redis.expect(['HELLO 3', /^%/], [`CLIENT TRACKING ON ${options}`.trim(), '+OK']);
  return redis;
}

/** Checks everything that arrives before the reply to one more read. */
async function receives(redis: RawRedis, ...wanted: string[]): Promise<void> {
  const received: string[] = [];
  redis.send('KEYS none');
  for (let reply = await redis.next(); reply !== '*0' && reply !== CLOSED; reply = await redis.next())
    received.push(reply);
  assert.deepEqual(received, wanted);
}

test('writes through other servers and protocols, expiry and the end of a lease invalidate a key', async (t) => {
  const { open, cluster } = await redisStage(t, 2, STABLE);
  const [redis, writer] = [await track(await open(0)), await open(1)];
  const db = await cluster.client({ servers: [1] });
  const lease = await db.lease({ ttl: 60_000 });
  for (const change of [
    () => writer.call('SET k 1'),
    () => db.put('redis/0/k', '2'),
    () => db.touch('redis/0/k', 60_000),
    () => db.delete('redis/0/k'),
    () => db.put('redis/0/k', '3', { lease }),
    () => lease.revoke(),
  ]) {
    await redis.call('GET k');
    await db.put('redis/1/k', 'another database');
    await receives(redis);
    await change();
    await receives(redis, invalidation('k'));
  }
  await redis.expect(['SET k 1 PX 1', '+OK'], ['GET k', '$1 1']);
  assert.equal(await redis.next(), invalidation('k'));
  const id = (await writer.call('CLIENT ID')).slice(1);
  await redis.expect([`CLIENT TRACKING ON REDIRECT ${id}`, /does not exist on this server/]);
  const lowestId = (await redis.call('CLIENT ID')).slice(1);
  await writer.expect([`CLIENT TRACKING ON REDIRECT ${lowestId}`, /does not exist on this server/]);
});

test('an invalidation follows the reply that it concerns, and precedes later ones', async (t) => {
  const { open } = await redisStage(t, 1, STABLE);
  const [redis, writer] = [await track(await open()), await open()];
  redis.send('GET k', 'SET k 1', 'GET k', 'SET k 2', 'SET k 3');
  await receives(redis, '_', '+OK', invalidation('k'), '$1 1', '+OK', invalidation('k'), '+OK');
  // Both requests share a batch, and the reply of the block then waits for a read barrier.
  redis.send('MULTI', 'GET k', 'SET other 1', 'PUBSUB NUMPAT', 'EXEC');
  await writer.call('SET k 4');
  await receives(redis, '+OK', '+QUEUED', '+QUEUED', '+QUEUED', '*3 $1 3 +OK :0', invalidation('k'));
  await redis.call('GET k');
  redis.send('BLPOP q 0');
  await writer.call('SET k 5');
  assert.equal(await redis.next(), invalidation('k'));
});

test('no read in a block or a script goes untracked', async (t) => {
  const { open } = await redisStage(t, 1, STABLE);
  const writer = await open();
  for (const [options, commands] of [
    ['OPTIN', 'CLIENT CACHING YES;MULTI;PTTL k;GET k;EXEC;GET other'],
    ['OPTIN', 'MULTI;CLIENT CACHING YES;GET k;EXEC;GET other'],
    ['NOLOOP', 'MULTI;SET k 1;GET k;EXEC'],
    ['NOLOOP', "SELECT 1;EVAL redis.call('select',0)redis.call('get','k') 1 other"],
  ] as const) {
    const redis = await track(await open(), options);
    await redis.expect(...commands.split(';').map((command) => [command, /^[^>-]/] as const));
    await writer.call('MSET k 2 other 2');
    await receives(redis, invalidation('k'));
  }
  writer.send('HELLO 3', 'MULTI', 'CLIENT TRACKING ON', 'GET k', 'EXEC');
  await writer.next();
  await receives(writer, '+OK', '+QUEUED', '+QUEUED', '*2 +OK $1 2', ALL);
});

test('a full table invalidates its oldest keys, and a closed connection leaves nothing in it', async (t) => {
  const { open } = await redisStage(t, 1, STABLE);
  const [redis, other] = [await track(await open()), await open()];
  await other.expect(['CONFIG SET tracking-table-max-keys 2', '+OK']);
  redis.send('EXISTS a b c');
  await receives(redis, ':0', invalidation('a'));
  await other.expect(
    ['CONFIG SET tracking-table-max-keys 1', '+OK'],
    ['INFO', /tracking_clients:1 .*tracking_total_keys:1 /],
  );
  await receives(redis, invalidation('b'));
  redis.socket.destroy();
  await other.until('INFO', /tracking_clients:0 .*tracking_total_keys:0 tracking_total_items:0 /);
});

test('a client counts nowhere after QUIT, even if it keeps its socket open', async (t) => {
  const { open } = await redisStage(t, 1, STABLE);
  const [redis, other] = [await track(await open()), await open()];
  redis.socket.allowHalfOpen = true;
  await redis.expect(['SUBSCRIBE c', /:1$/], ['QUIT', '+OK']);
  await other.expect(
    ['PUBLISH c m', ':0'],
    ['CLIENT LIST SKIPME yes', '$0 '],
    ['INFO', /tracking_clients:0 /],
  );
});

test('a server without a leader clears the caches, and then closes tracking connections before the others', async (t) => {
  const { open, cluster } = await redisStage(t, 2, { electionTimeoutMs: 500 });
  const [redis, source, target, other] = [
    await track(await open(0)),
    await open(1),
    await open(1),
    await open(0),
  ];
  await track(source, `BCAST REDIRECT ${(await target.call('CLIENT ID')).slice(1)}`);
  await target.call('SUBSCRIBE __redis__:invalidate');
  cluster.partition();
  assert.deepEqual([await redis.next(), await redis.next()], [ALL, CLOSED]);
  await other.expect(['PING', '+PONG']);
  assert.deepEqual(
    [await target.next(), await target.next()],
    ['*3 $7 message $20 __redis__:invalidate $-1', CLOSED],
  );
});
