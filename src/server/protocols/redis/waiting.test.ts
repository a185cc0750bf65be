/** Blocking commands and subscriptions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '../../../common/limits.ts';
import { RedisExecutor } from '../../../state/redis/executor.ts';
import { Stream } from '../../../state/redis/stream.ts';
import { DataCommands } from './data-commands.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import { useCheapPasswords } from '#test/support/common/cheap-passwords.js';
import {
  CLOSED,
  redisStage,
  type RawRedis,
  type RedisStage,
} from '#test/support/server/protocols/redis/redis.js';
import { largeCase } from '#test/support/full.js';

/** Blocks one new client of server 0 for each command, in order. */
async function block({ open }: RedisStage, ...commands: string[]): Promise<RawRedis[]> {
  const observer = await open();
  const clients: RawRedis[] = [];
  for (const command of commands) {
    const client = await open();
    client.send(command);
    await observer.until('INFO clients', new RegExp(`blocked_clients:${clients.push(client)} `));
  }
  return clients;
}

test('blocked clients are served in order of arrival by a push through another server', async (t) => {
  const stage = await redisStage(t, 3);
  const [gone, ...clients] = await block(
    stage,
    'BLPOP q 0',
    'BLPOP q 0',
    'BLPOP other q q 0',
    'BLMOVE q to LEFT LEFT 0',
  );
  gone?.socket.destroy();
  await (await stage.open()).until('INFO clients', /blocked_clients:3 /);
  const pusher = await stage.open(1);
  await pusher.expect(['SET q text', '+OK'], ['DEL q', ':1'], ['RPUSH q a b', ':2']);
  assert.deepEqual([await clients[0]?.next(), await clients[1]?.next()], ['*2 $1 q $1 a', '*2 $1 q $1 b']);
  await pusher.expect(['RPUSH q c d', ':2']);
  assert.equal(await clients[2]?.next(), '$1 c');
  await pusher.expect(['LRANGE q 0 -1', '*1 $1 d']);
});

test('a pipelined blocking command does not overtake a blocked client', async (t) => {
  const stage = await redisStage(t);
  const [redis, pusher] = [await stage.open(), await stage.open()];
  await redis.expect(['XGROUP CREATE s g $ MKSTREAM', '+OK']);
  for (const [pop, first, second] of [
    ['BLPOP l 0', 'LPUSH l one', 'LPUSH l two'],
    ['BLMOVE l to LEFT LEFT 0', 'LPUSH l one', 'LPUSH l two'],
    ['BZPOPMIN other z 0', 'ZADD z 1 one', 'ZADD z 1 two'],
    ['XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >', 'XADD s * f one', 'XADD s * f two'],
  ] as const) {
    const [blocked] = await block(stage, pop);
    redis.send(first, pop);
    assert.doesNotMatch(await redis.next(), /^-/);
    await pusher.call(second);
    assert.match((await blocked?.next()) ?? '', / one/, pop);
    assert.match(await redis.next(), / two/, pop);
  }
});

test('a read after a push sees that the blocked clients of its server were served', async (t) => {
  const stage = await redisStage(t);
  await block(stage, 'BLMOVE a b LEFT LEFT 0', 'BLMOVE b c LEFT LEFT 0');
  // CLIENT ID ends a group of pipelined commands, so each read is submitted as soon as the previous command has completed.
  const endGroup = ['CLIENT ID', /^:/] as const;
  await (
    await stage.open()
  ).expect(['RPUSH a x', ':1'], endGroup, ['LLEN a', ':0'], endGroup, ['LLEN b', ':0'], ['LLEN c', ':1']);
});

test('a write through the server of a blocked client serves it in the same batch', async (t) => {
  const stage = await redisStage(t);
  const pusher = await stage.open();
  const apply = t.mock.method(RedisExecutor.prototype, 'beginEntry');
  const run = RedisExecutor.prototype.run; // oxlint-disable-line typescript/unbound-method -- called with its object
  /** The log entry of each executed request. */
  let entries: number[] = [];
  t.mock.method(
    RedisExecutor.prototype,
    'run',
    function noteEntry(this: RedisExecutor, request: RedisRequest) {
      entries.push(apply.mock.callCount());
      return run.call(this, request);
    },
  );
  for (const [pop, push] of [
    ['BRPOP l 0', 'LPUSH l one'],
    ['BLMOVE l to LEFT LEFT 0', 'RPUSH l one'],
    ['BZPOPMIN z 0', ['EVAL', 'return redis.call("zadd", KEYS[1], 0, "one")', '1', 'z']],
  ] as const) {
    const [blocked] = await block(stage, pop);
    entries = [];
    await pusher.expect([push, ':1']);
    assert.match((await blocked?.next()) ?? '', / one/);
    assert.deepEqual(entries, [entries[0], entries[0]], pop);
  }
});

test('a blocked client keeps its position when a write adds nothing or another type', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  const [first, second, move] = await block(stage, 'BLPOP q 0', 'BLPOP q 0', 'BLMOVE from text LEFT LEFT 0');
  await redis.expect([['EVAL', 'return 0', '1', 'q'], ':0']);
  await redis.expect(['ZADD q 1 m', ':1']);
  await redis.expect(['DEL q', ':1']);
  await redis.expect(['RPUSH q a b', ':2'], ['BLPOP q 0.01', '*-1']);
  assert.deepEqual([await first?.next(), await second?.next()], ['*2 $1 q $1 a', '*2 $1 q $1 b']);
  // The type of a destination is an error, as in Redis.
  await redis.expect(['SET text x', '+OK'], ['RPUSH from a', ':1']);
  assert.match((await move?.next()) ?? '', /^-WRONGTYPE/);
});

test('a blocked client uses no rate quota when a write adds nothing', async (t) => {
  const stage = await redisStage(t);
  await (await stage.cluster.client()).quotas.set('redis/', { requests: 1_000 });
  const redis = await stage.open();
  await block(stage, 'BLPOP q 0');
  const run = t.mock.method(RedisExecutor.prototype, 'run');
  await redis.expect([['EVAL', 'return 0', '1', 'q'], ':0']);
  await redis.expect(['SET other 1', '+OK']);
  assert.equal(run.mock.callCount(), 2);
});

test('a push in the same batch as a pop that blocks is not missed', async (t) => {
  const { open } = await redisStage(t);
  const [popper, pusher] = [await open(), await open()];
  for (let round = 0; round < 50; round++) {
    popper.send('BZPOPMIN z 0');
    pusher.send('ZADD z 1 m');
    assert.deepEqual([await popper.next(), await pusher.next()], ['*3 $1 z $1 m $1 1', ':1']);
  }
});

test('no element is lost when timeouts race with pushes', largeCase, async (t) => {
  const { open } = await redisStage(t, 3);
  const pusher = await open(0);
  let isPushing = true;
  let popped = 0;
  const poppers = [0, 1, 1, 2].map(async (server) => {
    const redis = await open(server);
    while (isPushing) {
      const reply = await redis.call('BRPOP q 0.001');
      assert.match(reply, /^\*(-1|2 )/);
      if (reply !== '*-1') popped++;
    }
  });
  for (let count = 0; count < 100; count++) await pusher.call('LPUSH q x');
  isPushing = false;
  await Promise.all(poppers);
  assert.ok(popped > 0);
  await pusher.expect(['LLEN q', `:${100 - popped}`]);
});

test('stream readers all get a new entry, and a group reader fails when its stream is deleted', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  await redis.expect(['XADD s 1-1 f v', '$3 1-1'], ['XGROUP CREATE gone g $ MKSTREAM', '+OK']);
  const read = 'XREAD BLOCK 0 STREAMS s $';
  const [first, second, group] = await block(
    stage,
    read,
    read,
    'XREADGROUP GROUP g c BLOCK 0 STREAMS gone >',
  );
  await redis.expect(['XADD s 2-1 f v', '$3 2-1'], ['DEL gone', ':1']);
  for (const reader of [first, second])
    assert.equal(await reader?.next(), '*1 *2 $1 s *1 *2 $3 2-1 *2 $1 f $1 v');
  assert.match((await group?.next()) ?? '', /^-NOGROUP/);
});

test('a timeout and CLIENT UNBLOCK end a wait, and the pipeline continues', async (t) => {
  const { open } = await redisStage(t, 2);
  const [redis, other] = [await open(0), await open(1)];
  await redis.expect(['BLPOP q 0.01', '*-1'], ['RPUSH r x', ':1']);
  const id = (await redis.call('CLIENT ID')).slice(1);
  redis.send('BLPOP q 0', 'BLPOP q 0', 'PING');
  await other.until(`CLIENT UNBLOCK ${id}`, /:1/);
  await other.until(`CLIENT UNBLOCK ${id} ERROR`, /:1/);
  assert.deepEqual(
    [await redis.next(), await redis.next(), await redis.next()],
    ['*-1', '-UNBLOCKED client unblocked via CLIENT UNBLOCK', '+PONG'],
  );
});

test(
  'a connection gets half of the watches that the others leave, and subscriptions do not count',
  largeCase,
  async (t) => {
    const stage = await redisStage(t);
    const names = (count: number): string => Array.from({ length: count }, (_, at) => `k${at}`).join(' ');
    const [blocked] = await block(stage, `BLPOP ${names(limits.watchesMax / 2)} 0`);
    const redis = await stage.open();
    const many = names(limits.watchesMax / 4 + 1);
    await redis.expect(
      [`BLPOP ${many} 0`, /^-TRYAGAIN too many watches: a connection/],
      ['BLPOP q 0.001', '*-1'],
    );
    await (await stage.open()).expect([`SUBSCRIBE ${many}`, /^\*3 \$9 subscribe/]);
    blocked?.socket.destroy();
    await redis.until(`BLPOP ${many} 0.001`, /^\*-1/);
  },
);

test('an entry wakes one blocked consumer of each group, and no entry is left behind', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  await redis.expect(['XGROUP CREATE s g $ MKSTREAM', '+OK'], ['XGROUP CREATE s h $', '+OK']);
  const read = (group: string, at: number): string =>
    `XREADGROUP COUNT 1 GROUP ${group} c${at} BLOCK 0 STREAMS s >`;
  const consumers = await block(stage, read('h', 0), ...Array.from({ length: 8 }, (_, at) => read('g', at)));
  const run = t.mock.method(RedisExecutor.prototype, 'run');
  await redis.expect(['XADD s 1-0 f v', '$3 1-0']);
  for (const consumer of consumers.splice(0, 2)) assert.match(await consumer.next(), /1-0/);
  await redis.expect(['XACK s g 1-0', ':1'], ['SET after v', '+OK']);
  const attempts = run.mock.calls.filter(
    ({ arguments: [{ commands }] }) => commands[0]?.[0] === 'XREADGROUP',
  );
  assert.equal(attempts.length, 2);

  // The deletion makes the lag of the group unknown.
  const script = "for i=2,6 do redis.call('xadd','s',i,'f','v') end return redis.call('xdel','s',3)";
  await redis.expect([['EVAL', script, '0'], ':1']);
  for (const [at, id] of [2, 4, 5, 6].entries())
    assert.match((await consumers[at]?.next()) ?? '', new RegExp(`${id}-0`));
  await redis.expect(['XGROUP DESTROY s g', ':1']);
  for (const consumer of consumers.slice(4)) assert.match(await consumer.next(), /^-NOGROUP/);
});

test('the blocked consumers of many groups cost a few lookups each', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  const groups = Array.from({ length: 24 }, (_, at) => `g${at}`);
  for (const group of groups) await redis.expect([`XGROUP CREATE s ${group} $ MKSTREAM`, '+OK']);
  const consumers = await block(
    stage,
    ...groups.map((name) => `XREADGROUP GROUP ${name} c BLOCK 0 STREAMS s >`),
  );
  const [lists, lookups] = [
    t.mock.method(Stream.prototype, 'groups'),
    t.mock.method(Stream.prototype, 'group'),
  ];

  // This changes the stream, but gives no group an entry.
  await redis.expect(['XGROUP CREATECONSUMER s g0 other', ':1']);
  for (const _ of groups) await redis.expect(['XLEN s', ':0']);
  await redis.expect(['XADD s 1-0 f v', '$3 1-0']);
  for (const consumer of consumers) assert.match(await consumer.next(), /1-0/);
  assert.equal(lists.mock.callCount(), 0);
  assert(lookups.mock.callCount() < 8 * groups.length, `${lookups.mock.callCount()} lookups`);
});

test('a blocked consumer gets an old entry after its group has been moved back', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  await redis.expect(['XADD s 1-0 f v', '$3 1-0'], ['XGROUP CREATE s g $', '+OK']);
  const [consumer] = await block(stage, 'XREADGROUP GROUP g c BLOCK 0 STREAMS s >');
  await redis.expect(['XGROUP CREATE s h $', '+OK'], ['XLEN s', ':1'], ['XGROUP SETID s g 0', '+OK']);
  assert.match((await consumer?.next()) ?? '', /1-0/);
});

test('pipelined XREADs share a read barrier unless they may wait', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  await redis.expect(['XADD s 1-0 f v', '$3 1-0']);
  const groups = t.mock.method(DataCommands.prototype, 'submit');
  for (const [option, expected] of [
    ['COUNT 1', 1],
    ['BLOCK 0', 3],
  ] as const) {
    groups.mock.resetCalls();
    redis.send(...new Array<string>(3).fill(`XREAD ${option} STREAMS s 0`));
    for (let left = 3; left > 0; left--) assert.match(await redis.next(), /1-0/);
    assert.equal(groups.mock.callCount(), expected, option);
  }
});

test('the denial of a push does not fail the pop that waits for its result', async (t) => {
  useCheapPasswords(t);
  const { cluster, open } = await redisStage(t);
  const db = await cluster.client();
  await db.access.setRole('careful', { deny: ['rpush'] });
  await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });
  await db.access.setUser('app', { password: 'secret', roles: ['admin', 'careful'] });
  await (await cluster.client({ user: 'ada', password: 'secret' })).access.enable();
  const [worker, waiter, other] = [await open(), await open(), await open()];
  await worker.expect(['AUTH app secret', '+OK']);
  await other.expect(['AUTH ada secret', '+OK']);
  waiter.send('AUTH ada secret', 'BLPOP q 0');
  await other.until('INFO clients', /blocked_clients:1 /);
  await worker.expect(['RPUSH q a', /^-NOPERM /], ['BLPOP q 0.001', '*-1']);
});

test('messages and counts cover all servers', async (t) => {
  const { open } = await redisStage(t, 3);
  const [publisher, plain, pushed] = [await open(0), await open(1), await open(2)];
  await publisher.expect(['PUBLISH news early', ':0']);
  await plain.expect(
    ['SUBSCRIBE news', '*3 $9 subscribe $4 news :1'],
    ['GET a', /^-ERR Can't execute 'get'/],
    ['PING', '*2 $4 pong $0 '],
  );
  await pushed.expect(
    ['HELLO 3', /^%/],
    ['PSUBSCRIBE n*', '>3 $10 psubscribe $2 n* :1'],
    ['SSUBSCRIBE news', /:1$/],
    ['GET a', '_'],
  );
  await publisher.expect(
    ['PUBLISH news a', ':2'],
    ['SPUBLISH news b', ':1'],
    ['PUBSUB NUMSUB news none', '*4 $4 news :1 $4 none :0'],
    ['PUBSUB CHANNELS', '*1 $4 news'],
    ['PUBSUB NUMPAT', ':1'],
  );
  // A message that was published before UNSUBSCRIBE arrives before its confirmation.
  assert.equal(await plain.call('UNSUBSCRIBE'), '*3 $7 message $4 news $1 a');
  assert.equal(await plain.next(), '*3 $11 unsubscribe $4 news :0');
  assert.deepEqual(
    [await pushed.next(), await pushed.next()],
    ['>4 $8 pmessage $2 n* $4 news $1 a', '>3 $8 smessage $4 news $1 b'],
  );
  await publisher.expect(['PUBLISH news c', ':1']);
  await plain.expect(['GET a', '$-1']);
  pushed.socket.destroy();
  await publisher.until('PUBLISH news d', /:0/);
});

test('a lagging server delivers nothing from before a subscription', async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const lagging = (leader + 1) % 3;
  const [publisher, subscriber] = [await open(leader), await open(lagging)];
  cluster.partition([leader, (leader + 2) % 3]);
  await publisher.expect(['PUBLISH c old', ':0']);
  subscriber.send('SUBSCRIBE c');
  cluster.heal();
  assert.match(await subscriber.next(), /subscribe/);
  await publisher.expect(['PUBLISH c new', ':1']);
  assert.match(await subscriber.next(), /new$/);
});

test('keyspace notifications are enabled for the whole cluster, and survive a restart', async (t) => {
  const { open, cluster } = await redisStage(t, 2);
  await (
    await open(0)
  ).expect(
    ['CONFIG SET notify-keyspace-events KEx$', '+OK'],
    ['CONFIG SET notify-keyspace-events ?', /^-ERR/],
  );
  cluster.restart(1);
  await cluster.leader();
  const [redis, subscriber] = [await open(0), await open(1)];
  await subscriber.expect(['CONFIG GET notify-*', /\$xKE$/], ['PSUBSCRIBE __key*', /:1$/]);
  await redis.expect(['SELECT 2', '+OK'], ['LPUSH l x', ':1'], ['SET k v PX 1', '+OK']);
  for (const end of [
    'space@2__:k $3 set',
    'event@2__:set $1 k',
    'space@2__:k $7 expired',
    'event@2__:expired $1 k',
  ])
    assert.equal((await subscriber.next()).split(' __key').at(-1), end);
});

test('a subscriber that does not read is closed', largeCase, async (t) => {
  const { open } = await redisStage(t);
  const [publisher, slow] = [await open(), await open()];
  await slow.call('SUBSCRIBE c');
  slow.socket.pause();
  const message = ['PUBLISH', 'c', 'm'.repeat(limits.valueBytesMax)];
  for (let sent = 0; (await publisher.call(message)) === ':1'; sent += limits.valueBytesMax)
    assert.ok(sent < 2 * limits.redisUnsentBytesMax);
  slow.socket.resume();
  while ((await slow.next()) !== CLOSED);
});

test('a consumer that waits with CLAIM gets an entry once it is idle, even one that was delivered meanwhile', async (t) => {
  const stage = await redisStage(t);
  const redis = await stage.open();
  await redis.expect(['XGROUP CREATE s g 1 MKSTREAM', '+OK'], ['XADD s 1 f v', '$3 1-0']);
  const [claimer] = await block(stage, 'XREADGROUP GROUP g second BLOCK 0 CLAIM 150 STREAMS s >');
  await redis.expect(['XCLAIM s g first 0 1 FORCE JUSTID', '*1 $3 1-0']);
  assert.match((await claimer?.next()) ?? '', /1-0 \*2 \$1 f \$1 v :(1[5-9]\d|[2-9]\d\d|\d{4,}) :1$/);
});
