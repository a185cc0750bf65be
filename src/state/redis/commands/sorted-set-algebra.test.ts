import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('scores are weighted and aggregated, and members of a set count as 1', () => {
  assertReplies([
    ['zadd a 1 x 2 y', 2],
    ['zadd b 10 y 20 z', 2],
    ['sadd s y z', 2],
    ['zunion 2 a b withscores', ['x', '1', 'y', '12', 'z', '20']],
    ['zinter 2 a b weights 3 0.5 withscores', ['y', '11']],
    ['zunion 2 a b aggregate min withscores', ['x', '1', 'y', '2', 'z', '20']],
    ['zinter 3 a b s aggregate max withscores', ['y', '10']],
    ['zinter 2 b s withscores', ['y', '11', 'z', '21']],
    ['zdiff 2 a s withscores', ['x', '1']],
    ['zintercard 2 b s limit 1', 1],
    ['zunion 2 a b weights 1', new Error('ERR syntax error')],
    ['zunion 0 a', new Error("ERR at least 1 input key is needed for 'zunion' command")],
  ]);
});

test('a stored result replaces its destination, which can be a source', () => {
  assertReplies([
    ['zadd a inf x 1 y', 2],
    ['zadd b -inf x', 1],
    ['zunionstore a 2 a b', 2],
    ['zrange a 0 -1 withscores', ['x', '0', 'y', '1']],
    ['zdiffstore a 2 a b', 1],
    ['zinterstore a 2 a b', 0],
    ['exists a', 0],
  ]);
});

test('the algebra works on large sorted sets', () => {
  assertPagedReplies([
    ['zadd a 2000*(# m#)', 2000],
    ['zadd b 1500*(1 m#)', 1500],
    ['zunionstore u 2 a b weights 1 1000', 2000],
    ['zrange u 499 501 withscores', ['m499', '1499', 'm1500', '1500', 'm500', '1500']],
    ['zinterstore i 2 a b', 1500],
    ['zrange i -1 -1 withscores', ['m1499', '1500']],
    ['zdiffstore d 2 a b', 500],
    ['zrange d 0 0', ['m1500']],
  ]);
});
