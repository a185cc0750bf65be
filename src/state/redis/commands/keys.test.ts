import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('EXPIRE obeys its conditions, and a time in the past deletes the key', () => {
  assertReplies([
    ['expire k 10', 0],
    ['ttl k', -2],
    ['set k v', 'OK'],
    ['expire k 100 xx', 0],
    ['expire k 100 gt', 0],
    ['expire k 100 nx', 1],
    ['expire k 200 lt', 0],
    ['expire k 200 gt', 1],
    ['ttl k', 200],
    ['persist k', 1],
    ['persist k', 0],
    ['expireat k 4000000000', 1],
    ['pexpiretime k', 4000000000000],
    ['expire k -1', 1],
    ['exists k', 0],
  ]);
});

test('RENAME, COPY and MOVE carry the value and the TTL', () => {
  assertReplies([
    ['set a 1 ex 100', 'OK'],
    ['set b 2', 'OK'],
    ['renamenx a b', 0],
    ['rename a b', 'OK'],
    ['ttl b', 100],
    ['rename a b', new Error('ERR no such key')],
    ['copy b c', 1],
    ['ttl c', 100],
    ['copy b c', 0],
    ['copy b b', new Error('ERR source and destination objects are the same')],
    ['move c 1', 1],
    ['move b 0', new Error('ERR source and destination objects are the same')],
    ['exists a b b c', 2],
    ['keys *', ['b']],
    ['dbsize', 1],
    ['unlink a b', 1],
    ['randomkey', null],
  ]);
});

test('a copy of a large collection is independent of its source', () => {
  assertPagedReplies([
    ['rpush a 1000*(e#)', 1000],
    ['copy a b', 1],
    ['lset a 500 changed', 'OK'],
    ['rename b c', 'OK'],
    ['lindex c 500', 'e500'],
    ['lindex a 500', 'changed'],
    ['del a', 1],
    ['type a', 'none'],
    ['type c', 'list'],
    ['lrange c -2 -1', ['e998', 'e999']],
  ]);
});
