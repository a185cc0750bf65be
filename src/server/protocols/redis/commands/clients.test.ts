import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { RedisConnection } from '../redis-connection.ts';

test('a filter by id, address or type describes only the clients that match it', async (t) => {
  const { open } = await redisStage(t);
  const [redis, target] = [await open(), await open()];
  const [, id, address] = /id=(\d+) addr=(\S+)/.exec(await target.call('CLIENT INFO')) ?? [];
  await target.call('SUBSCRIBE news');
  const { mock } = t.mock.method(RedisConnection.prototype, 'describe');
  for (const filter of [`ID ${id} 9223372036854775807`, `ADDR ${address}`, 'TYPE normal TYPE PubSub'])
    await redis.expect([`CLIENT LIST ${filter}`, /flags=P/], [`CLIENT KILL ${filter} DB 1`, ':0']);
  await redis.expect([`CLIENT KILL ${address}`, '+OK']);
  assert.equal(new Set(mock.calls.map((call) => call.this)).size, 1);
});
