import { test } from 'node:test';
import { CLOSED, redisStage } from '#test/support/server/protocols/redis/redis.js';
import { RedisClient } from './redis-client.ts';

const LOADING = /^-LOADING /;

test('a client that connects before the users have arrived gets one LOADING for each command, and then has to reconnect', async (t) => {
  const { open } = await redisStage(t);
  const waiting = t.mock.getter(RedisClient.prototype, 'awaitsCluster', () => true).mock;
  const [silent, early] = [await open(), await open()];
  await early.expect(['AUTH secret', LOADING], ['SELECT 1', LOADING], ['SET k v', LOADING]);
  await early.expect([['SET', 'k', 'v'.repeat(200_000)], LOADING], ['PING', LOADING]);
  waiting.restore();
  for (const redis of [early, silent])
    await redis.expect(['SET k v', /^-LOADING .* connect again/], ['PING', CLOSED]);
  await (await open()).expect(['GET k', '$-1']);
});
