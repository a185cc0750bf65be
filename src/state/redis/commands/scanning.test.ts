import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertError, Redis } from '#test/support/state/redis/redis.js';

test('NOVALUES and NOSCORES leave only the names, each for its own type', () => {
  const redis = new Redis();
  redis.block(['hset h a 1 b 2', 'zadd z 2 a 1 b', 'sadd s a']);
  assert.deepEqual(redis.call('hscan', 'h', 0, 'novalues', 'match', '?'), ['0', ['a', 'b']]);
  assert.deepEqual(redis.call('zscan', 'z', 0, 'count', 5, 'noscores'), ['0', ['b', 'a']]);
  for (const line of ['hscan h 0 noscores', 'zscan z 0 novalues', 'sscan s 0 novalues', 'scan 0 novalues'])
    assertError(redis.call(...line.split(' ')), /syntax error/);
});
