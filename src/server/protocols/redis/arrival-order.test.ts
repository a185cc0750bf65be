/** A command that starts to wait takes effect before one that reaches its server later, although it has not been answered yet. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Service } from '../../service/service.ts';
import { redisStage, type RawRedis } from '#test/support/server/protocols/redis/redis.js';
import { largeCase } from '#test/support/full.js';

/** Returns a function that makes a server receive pipelines in order, while it can complete none of them. */
async function stageWithDelays(t: TestContext) {
  const { open, cluster } = await redisStage(t, 2);
  const leader = await cluster.leader();
  const observer = await open(leader);
  await observer.call('SET warm up');
  const inOrder = async (...pipelines: (readonly [RawRedis, ...string[]])[]): Promise<void> => {
    cluster.pause(1 - leader, 15);
    for (const [client, ...commands] of pipelines) {
      client.send(...commands);
      await observer.call('PING');
    }
  };
  return { open: () => open(leader), inOrder };
}

test('no message overtakes a subscription', largeCase, async (t) => {
  const { open, inOrder } = await stageWithDelays(t);
  const [sender, counter] = [await open(), await open()];
  for (const [subscribe, send, events] of [
    ['SUBSCRIBE a', 'PUBLISH a m', ''],
    ['SSUBSCRIBE b', 'SPUBLISH b m', ''],
    ['PSUBSCRIBE c*', "EVAL redis.call('publish','c','m') 0", ''],
    ['SUBSCRIBE __keyevent@0__:set', 'SET m 1', 'E$'],
  ] as const) {
    await sender.call(['CONFIG', 'SET', 'notify-keyspace-events', events]);
    const listener = await open();
    await inOrder(
      [listener, 'SUBSCRIBE first', 'PING', 'UNSUBSCRIBE first'],
      [listener, 'SUBSCRIBE second', subscribe],
      [sender, send],
      [counter, 'PUBSUB NUMSUB first second'],
    );
    assert.equal(await counter.next(), '*4 $5 first :0 $6 second :1');
    await sender.next();
    listener.send('UNSUBSCRIBE second');
    for (const wanted of [
      /first :1$/,
      /pong/,
      /first :0$/,
      /second :1$/,
      /subscribe/,
      /message .* m$/,
      /unsubscribe/,
    ])
      assert.match(await listener.next(), wanted);
  }
});

test('CLIENT UNBLOCK does not overtake a blocking command', async (t) => {
  const { open, inOrder } = await stageWithDelays(t);
  const [waiter, other] = [await open(), await open()];
  const unblock = `CLIENT UNBLOCK ${(await waiter.call('CLIENT ID')).slice(1)}`;
  for (const [wait, wake, reply, outcome] of [
    ['BLMOVE q to LEFT LEFT 0', unblock, ':1', /^\*-1$/],
    ['XREAD BLOCK 0 STREAMS s 0', `${unblock} ERROR`, ':1', /^-UNBLOCKED/],
    ['XREAD STREAMS s 0', `${unblock} ERROR`, ':0', /^\*-1$/],
  ] as const) {
    await inOrder([waiter, wait], [other, wake]);
    assert.equal(await other.next(), reply);
    assert.match(await waiter.next(), outcome);
  }
});

test('XADD does not overtake an XREAD of new entries, however long a read barrier takes', async (t) => {
  const { open } = await redisStage(t);
  const [reader, writer] = [await open(), await open()];
  const barriers = t.mock.method(Service.prototype, 'read', () => undefined);
  reader.send('XREAD BLOCK 1000 STREAMS s $');
  await writer.until('CLIENT LIST', /cmd=xread/);
  await writer.call('XADD s 1-1 f v');
  barriers.mock.restore();
  for (const call of barriers.mock.calls)
    (call.this as Service).read(...(call.arguments as Parameters<Service['read']>));
  assert.match(await reader.next(), / 1-1 /);
});
