/** A poll that finds nothing stays out of the log, and otherwise behaves like a write. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { Service } from '../../service/service.ts';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';

/** An election on a busy machine would add log entries. */
const STABLE = { electionTimeoutMs: 3_000 };

/** Holds the next call of a method of the service. Resolves, once it was called, with a function that lets the call continue. */
function holdNext(t: TestContext, method: 'read' | 'write'): Promise<() => void> {
  if (method === 'read') t.mock.method(Service.prototype, 'readAtOnce', () => null);
  return new Promise((resolve) => {
    const { mock } = t.mock.method(Service.prototype, method, function (this: Service, ...args: unknown[]) {
      mock.restore();
      resolve(() => void Reflect.apply(Reflect.get(this, method), this, args));
    });
  });
}

test('polls that find nothing do not move the log index, on the leader or a follower', async (t) => {
  const { open, cluster } = await redisStage(t, 2, STABLE);
  const [first, second, db] = [await open(0), await open(1), await cluster.client()];
  await first.expect(['SET to text', '+OK'], ['SELECT 1', '+OK'], ['RPUSH q x', ':1'], ['SELECT 0', '+OK']);
  await second.expect(['HELLO 3', /^%/], ['CLIENT TRACKING ON', '+OK'], ['GET to', '$4 text']);
  const { commitIndex } = await db.status();
  for (const [command, resp2, resp3] of [
    ['LPOP q', '$-1', '_'],
    ['RPOP q 2', '*-1', '_'],
    ['LMPOP 2 q r LEFT', '*-1', '_'],
    ['LMOVE q to LEFT LEFT', '$-1', '_'],
    ['SPOP q 2', '*0', '~0'],
    ['ZPOPMIN q', '*0', '*0'],
    ['ZREMRANGEBYSCORE q 0 1', ':0', ':0'],
    ['GETDEL q', '$-1', '_'],
    ['BRPOPLPUSH q to 0.001', '*-1', '_'],
    ['BZPOPMAX q r 0.001', '*-1', '_'],
    ['LPOP q -1', /^-ERR value is out of range/, /^-ERR value is out of range/],
    ['BLPOP q x', /^-ERR timeout/, /^-ERR timeout/],
  ] as const) {
    await first.expect([command, resp2], ['GET to', '$4 text']);
    await second.expect([command, resp3]);
  }
  assert.equal((await db.status()).commitIndex, commitIndex);
});

test('a poll keeps its order in a pipeline', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(['LPOP q', '$-1'], ['RPUSH q a', ':1'], ['LPOP q', '$1 a'], ['LPOP q', '$-1']);
  await redis.expect(['RPUSH q a', ':1']);
  await redis.expect(['LMOVE q to LEFT LEFT', '$1 a'], ['LPOP to', '$1 a']);
});

test('a poll whose key exists behind the barrier takes its element, and uses its rate quota once', async (t) => {
  const { open, cluster } = await redisStage(t, 2, STABLE);
  const [worker, pusher] = [await open(0), await open(1)];
  await (await cluster.client()).quotas.set('redis/0/to', { requests: 1 });
  const held = holdNext(t, 'read');
  worker.send('LPOP none', 'LMOVE q to LEFT LEFT', 'LLEN q');
  const resume = await held;
  await pusher.expect(['RPUSH q a b', ':2']);
  resume();
  assert.deepEqual([await worker.next(), await worker.next(), await worker.next()], ['$-1', '$1 a', ':1']);
  await (await cluster.client()).quotas.set('redis/0/none', { requests: 0 });
  await worker.expect(['LPOP none', /^-TRYAGAIN .* allows 0 requests/]);
});

test('a poll is executed although its client has disconnected', async (t) => {
  const { open } = await redisStage(t);
  const [gone, redis] = [await open(), await open()];
  const held = holdNext(t, 'read');
  gone.send('GETDEL k');
  const resume = await held;
  gone.socket.resetAndDestroy();
  await redis.until('INFO clients', /connected_clients:1 /);
  await redis.expect(['SET k v', '+OK']);
  resume();
  await redis.until('EXISTS k', /:0/);
});

test('a write does not overtake a blocking poll, however long its read barrier takes', async (t) => {
  const { open } = await redisStage(t);
  const [worker, redis] = [await open(), await open()];
  const held = holdNext(t, 'read');
  worker.send('BLPOP other q 0', 'PING');
  const resume = await held;
  await redis.expect(['RPUSH q a b', ':2']);
  await redis.expect(['LPOP q', '$1 b']);
  resume();
  assert.deepEqual([await worker.next(), await worker.next()], ['*2 $1 q $1 a', '+PONG']);
  await worker.expect(['ECHO last', '$4 last']);
});

test('a blocking poll does not overtake a blocking command that is still in the log', async (t) => {
  const { open } = await redisStage(t);
  const [first, second, redis] = [await open(), await open(), await open()];
  const held = holdNext(t, 'write');
  first.send('SET k v', 'BLPOP q 0');
  const resume = await held;
  const heldToo = holdNext(t, 'write');
  second.send('BLPOP q 0');
  const resumeSecond = await heldToo;
  resume();
  resumeSecond();
  await redis.expect(['RPUSH q a b', ':2']);
  assert.deepEqual([await first.next(), await first.next()], ['+OK', '*2 $1 q $1 a']);
  assert.equal(await second.next(), '*2 $1 q $1 b');
  const barrier = holdNext(t, 'read');
  second.send('BLPOP q 0');
  (await barrier)();
});

test('a poll after a push finds the element that a blocked client has moved', async (t) => {
  const { open } = await redisStage(t);
  const [mover, redis] = [await open(), await open()];
  mover.send('BLMOVE a b LEFT LEFT 0');
  await redis.until('INFO clients', /blocked_clients:1 /);
  // The script does not declare its key, so the blocked client is not served in the same batch.
  const push = holdNext(t, 'write');
  redis.send("EVAL return(redis.call('rpush','a','x')) 0");
  (await push)();
  const resumeMove = await holdNext(t, 'write');
  assert.equal(await redis.next(), ':1');
  const pop = holdNext(t, 'write');
  const reply = redis.call('LPOP b');
  const resumePop = await Promise.race([pop, reply]);
  assert.ok(typeof resumePop === 'function', 'the pop follows the move into the log');
  resumeMove();
  resumePop();
  assert.equal(await reply, '$1 x');
  const barrier = holdNext(t, 'read');
  redis.send('LPOP b');
  (await barrier)();
  assert.equal(await redis.next(), '$-1');
});

test('the time for which the first attempt waits counts toward the timeout', async (t) => {
  const redis = await (await redisStage(t)).open();
  const held = holdNext(t, 'read');
  redis.send('BRPOP q 3600');
  const resume = await held;
  const monotonicMs = nodeClock.monotonicMs.bind(nodeClock);
  t.mock.method(nodeClock, 'monotonicMs', () => monotonicMs() + 3_600_000);
  resume();
  assert.equal(await redis.next(), '*-1');
});
