import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertPagedReplies, assertReplies, Redis } from '#test/support/state/redis/redis.js';

test('a range of members works with different scores, if both have the same order', () => {
  const redis = new Redis();
  redis.block(['zadd z 1 a 2 b 2 c 4 d']);
  assert.deepEqual(redis.block(['zrange z [b [c bylex', 'zlexcount z (a (d', 'zrangebylex z (c +']), [
    ['b', 'c'],
    2,
    ['d'],
  ]);
});

test('ZADD obeys its conditions', () => {
  assertReplies([
    ['zadd z 1 a 2 b', 2],
    ['zadd z nx 5 a 3 c', 1],
    ['zadd z xx ch 4 a 9 d', 1],
    ['zadd z gt ch 1 a 5 b', 1],
    ['zadd z lt incr 1 a', null],
    ['zadd z nx xx 1 a', new Error('ERR XX and NX options at the same time are not compatible')],
    ['zadd z nan a', new Error('ERR value is not a valid float')],
    ['zincrby z 0.5 c', '3.5'],
    ['zmscore z a b c d', ['4', '5', '3.5', null]],
    ['zadd z inf a', 0],
    ['zincrby z -inf a', new Error('ERR resulting score is not a number (NaN)')],
    ['zrem z a b c d', 3],
    ['exists z', 0],
  ]);
});

test('ranges go by rank or score, in both directions', () => {
  assertReplies([
    ['zadd z 1 a 2 c 2 b 3 d 4 e', 5],
    ['zrange z 1 2 withscores', ['b', '2', 'c', '2']],
    ['zrevrange z 0 1', ['e', 'd']],
    ['zrange z (1 3 byscore limit 1 5', ['c', 'd']],
    ['zrange z +inf (2 byscore rev', ['e', 'd']],
    ['zcount z 2 (4', 3],
    ['zrank z c', 2],
    ['zrevrank z c withscore', [2, '2']],
    ['zrangestore d z -2 -1', 2],
    ['zpopmax d', ['e', '4']],
    ['zpopmin z 2', ['a', '1', 'b', '2']],
    ['zmpop 2 none z max', ['z', [['e', '4']]]],
    ['zremrangebyscore z -inf 2', 1],
    ['zrange z 0 -1', ['d']],
  ]);
});

test('a large sorted set keeps ranks and scores consistent', () => {
  assertPagedReplies([
    ['zadd z 3000*(# m#)', 3000],
    ['zrank z m2000', 2000],
    ['zrange z 63 65', ['m63', 'm64', 'm65']],
    ['zadd z -1 m2000', 0],
    ['zrank z m2001', 2001],
    ['zrange z 0 1', ['m2000', 'm0']],
    ['zcount z (100 2500', 2399],
    ['zremrangebyrank z 100 999', 900],
    ['zremrangebyscore z 1500 (2500', 999],
    ['zmscore z m98 m99 m1499 m1500', ['98', null, '1499', null]],
    ['zrevrangebyscore z 2500 0 limit 0 2', ['m2500', 'm1499']],
    ['zcard z', 1101],
  ]);
});
