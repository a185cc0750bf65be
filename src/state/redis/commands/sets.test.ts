import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('members are added, moved and removed, and an empty set is no key', () => {
  assertReplies([
    ['sadd s 1 2 2 3', 3],
    ['smembers s', ['1', '2', '3']],
    ['smismember s 1 4', [1, 0]],
    ['smove s t 1', 1],
    ['smove s t 1', 0],
    ['set k v', 'OK'],
    ['smove s k 2', new Error('WRONGTYPE Operation against a key holding the wrong kind of value')],
    ['sismember s 2', 1],
    ['srem s 2 9', 1],
    ['srandmember s -3', ['3', '3', '3']],
    ['srandmember s 3', ['3']],
    ['spop s', '3'],
    ['exists s', 0],
    ['spop s 2', []],
  ]);
});

test('the set algebra treats a missing key as empty, and replaces its destination', () => {
  assertReplies([
    ['sadd a 1 2 3', 3],
    ['sadd b 2 3 4', 3],
    ['sinter a b', ['2', '3']],
    ['sunion a b', ['1', '2', '3', '4']],
    ['sdiff a b', ['1']],
    ['sinter a none', []],
    ['sintercard 2 a b limit 1', 1],
    ['set d v ex 100', 'OK'],
    ['sunion a d', new Error('WRONGTYPE Operation against a key holding the wrong kind of value')],
    ['sdiffstore d b a', 1],
    ['smembers d', ['4']],
    ['ttl d', -1],
    ['sinterstore d a none', 0],
    ['exists d', 0],
  ]);
});

test('the set algebra works on large sets', () => {
  assertPagedReplies([
    ['sadd a 2000*(m#)', 2000],
    ['sadd b 1998*(m#) extra', 1999],
    ['sintercard 2 a b', 1998],
    ['sdiff b a', ['extra']],
    ['sunionstore u a b', 2001],
    ['sinterstore i a b', 1998],
    ['sdiffstore d a b', 2],
    ['sort d alpha', ['m1998', 'm1999']],
    ['srem u 1000*(m#)', 1000],
    ['smismember u m999 m1000 extra', [0, 1, 1]],
    ['scard u', 1001],
  ]);
});
