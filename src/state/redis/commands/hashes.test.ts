import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('fields are created, changed and deleted, and an empty hash is no key', () => {
  assertReplies([
    ['hset h a 1 b two', 2],
    ['hset h a 3 c 4', 1],
    ['hsetnx h a 5', 0],
    ['hmget h a none b', ['3', null, 'two']],
    ['hgetall h', ['a', '3', 'b', 'two', 'c', '4']],
    ['hstrlen h b', 3],
    ['hincrby h a -5', -2],
    ['hincrby h b 1', new Error('ERR hash value is not an integer')],
    ['hincrbyfloat h c 0.5', '4.5'],
    ['hkeys h', ['a', 'b', 'c']],
    ['hvals h', ['-2', 'two', '4.5']],
    ['hexists h none', 0],
    ['hset h a', new Error("ERR wrong number of arguments for 'hset' command")],
    ['get h', new Error('WRONGTYPE Operation against a key holding the wrong kind of value')],
    ['hdel h a b none', 2],
    ['hrandfield h -2 withvalues', ['c', '4.5', 'c', '4.5']],
    ['hdel h c', 1],
    ['exists h', 0],
  ]);
});

test('a large hash finds every field after many are deleted', () => {
  assertPagedReplies([
    ['hset h 2000*(f# v#)', 2000],
    ['hmget h f0 f999 f1999 f2000', ['v0', 'v999', 'v1999', null]],
    ['hset h 2010*(f# w#)', 10],
    ['hdel h 1500*(f#)', 1500],
    ['hlen h', 510],
    ['hmget h f1499 f1500 f2009', [null, 'w1500', 'w2009']],
    ['hscan h 0 match f1777 count 10000', ['0', ['f1777', 'w1777']]],
    ['hdel h 1500*(f#)', 0],
  ]);
});
