import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { CLOSED, RawRedis, redisStage } from '#test/support/server/protocols/redis/redis.js';

/** Skips the events before the wanted one. */
async function receives(subscriber: RawRedis, wanted: string): Promise<void> {
  for (let event = ''; !new RegExp(wanted).test(event); event = await subscriber.next())
    assert.notEqual(event, CLOSED);
}

test('a Sentinel port announces lost and returning followers and a new leader, and no application messages', async (t) => {
  const { cluster, open, portOf } = await redisStage(t, 3, { sentinel: true });
  const leader = await cluster.leader();
  const [own, other] = [(leader + 1) % 3, (leader + 2) % 3];
  const port = Number(new URL(await cluster.sentinelUrl(own)).port);
  using sentinel = new RawRedis(port);
  using events = new RawRedis(port);
  const [follower, application] = [await open(own), await open(own)];
  await sentinel.until('SENTINEL ckquorum kvraft', /^\+OK 3 usable/);
  for (const subscriber of [events, application]) await subscriber.expect(['PSUBSCRIBE *', /:1$/]);
  await follower.expect(['ROLE', /slave/], ['PUBLISH news first', /^:/]);
  cluster.partition([leader, own]);
  const replica = `slave 127.0.0.1:${await portOf(other)} .* @ kvraft`;
  assert.match(await events.next(), new RegExp(`\\+sdown \\S+ ${replica}`));
  await sentinel.expect(
    ['SENTINEL replicas kvraft', /s_down,slave/],
    ['SENTINEL sentinels kvraft', /s_down,sentinel/],
    ['SENTINEL ckquorum kvraft', /^\+OK 2 usable/],
  );
  cluster.heal();
  await receives(events, `-sdown \\S+ ${replica}`);
  cluster.crash(leader);
  await receives(events, `switch-master \\S+ kvraft 127.0.0.1 ${await portOf(leader)} `);
  await follower.call('PUBLISH news second');
  assert.match(`${await application.next()} ${await application.next()}`, /first .* second$/);
});

test('without a Sentinel port, ioredis reads from a live follower, and other clients see only masters', async (t) => {
  const { cluster, open, portOf } = await redisStage(t, 3);
  const leader = await cluster.leader();
  const [live, dead] = [(leader + 1) % 3, (leader + 2) % 3];
  cluster.crash(dead);
  await (
    await open(live)
  ).expect(
    ['SET a 1', '+OK'],
    ['INFO', /role:master/],
    ['ROLE', /master/],
    ['CLIENT SETINFO LIB-NAME predis', '+OK'],
    ['SENTINEL replicas kvraft', '*0'],
    ['CLIENT SETINFO LIB-NAME redis-py', '+OK'],
    ['SENTINEL replicas kvraft', /^\*2 (?=.* flags \$5 slave ).* s_down,slave/],
  );
  const redis = new Redis({
    name: 'kvraft',
    role: 'slave',
    sentinels: [{ host: '127.0.0.1', port: await portOf(leader) }],
  });
  t.after(() => redis.disconnect());
  assert.equal(await redis.get('a'), '1');
  assert.match(await redis.info(), new RegExp(`tcp_port:${await portOf(live)}\\s.*role:master`, 's'));
});
