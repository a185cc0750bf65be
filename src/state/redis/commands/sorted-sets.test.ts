import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from '#test/support/state/redis/redis.js';

test('a range of members works with different scores, if both have the same order', () => {
  const redis = new Redis();
  redis.block(['zadd z 1 a 2 b 2 c 4 d']);
  assert.deepEqual(redis.block(['zrange z [b [c bylex', 'zlexcount z (a (d', 'zrangebylex z (c +']), [
    ['b', 'c'],
    2,
    ['d'],
  ]);
});
