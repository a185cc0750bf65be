import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertError, Redis, wordsOf } from '#test/support/state/redis/redis.js';

const x = (length: number): string => 'x'.repeat(length);

test('OBJECT ENCODING changes at the thresholds of Redis', () => {
  for (const [command, encoding] of [
    ['set k -12', 'int'],
    ['set k 012', 'embstr'],
    [`set k ${x(44)}`, 'embstr'],
    [`set k ${x(45)}`, 'raw'],
    ['hset k 512*(# v)', 'listpack'],
    ['hset k 513*(# v)', 'hashtable'],
    [`hset k ${x(64)} ${x(64)}`, 'listpack'],
    [`hset k f ${x(65)}`, 'hashtable'],
    ['sadd k 512*(#)', 'intset'],
    ['sadd k 513*(#)', 'hashtable'],
    ['sadd k 128*(m#)', 'listpack'],
    ['sadd k 129*(m#)', 'hashtable'],
    [`sadd k ${x(65)}`, 'hashtable'],
    ['zadd k 128*(1 #)', 'listpack'],
    ['zadd k 129*(1 #)', 'skiplist'],
    [`zadd k 1 ${x(65)}`, 'skiplist'],
    ['rpush k 2000*(#)', 'listpack'],
    ['rpush k 3000*(#)', 'quicklist'],
    [`rpush k ${x(8100)}`, 'listpack'],
    [`rpush k ${x(8200)}`, 'quicklist'],
    ['xadd k 1 f v', 'stream'],
  ] as const) {
    const redis = new Redis();
    redis.call(...wordsOf(command));
    assert.equal(redis.call('object', 'encoding', 'k'), encoding, command);
  }
});

test('OBJECT refuses to report what is not tracked, and returns null for a missing key', () => {
  const redis = new Redis();
  for (const name of ['encoding', 'refcount', 'idletime', 'freq'])
    assert.equal(redis.call('object', name, 'k'), null);
  redis.call('set', 'k', 'v');
  assert.equal(redis.call('object', 'refcount', 'k'), 1);
  for (const name of ['idletime', 'freq']) assertError(redis.call('object', name, 'k'), /not tracked/);
});
