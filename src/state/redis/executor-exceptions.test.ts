import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { assertError, EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import { Malformed } from '../../api/redis/encoding.ts';
import { Tree } from './tree.ts';

/** A machine with a list, in which every scan of a collection throws. */
function failingWith(t: TestContext, error: Error) {
  const redis = new Redis();
  const executor = redis.opened.machine.redis;
  const reported: Error[] = [];
  executor.onException = (exception) => reported.push(exception);
  redis.call('rpush', 'list', 'a', 'b');
  t.mock.method(Tree.prototype, 'scan', () => {
    throw error;
  });
  const read = (): string => {
    const origin = { user: '', epochMs: EPOCH_MS, isLeader: true };
    const commands = [['lrange', 'list', '0', '-1']];
    const { reply } = executor.read({ database: 0, resp: 2, commands }, origin, redis.nowMs, null);
    return (reply as { readonly message: string }).message;
  };
  return { redis, reported, read };
}

test('a TypeError in a read is reported, and is not described as damage', (t) => {
  const error = new TypeError('a bug');
  const { reported, read } = failingWith(t, error);
  assert.match(read(), /^ERR internal error: .*see the server's log$/);
  assert.deepEqual(reported, [error]);
});

test('a TypeError in the log is reported, discards the writes, and has a fixed reply', (t) => {
  const message = /^ERR internal error: the request was not executed; see the server's log$/;
  const error = new TypeError('a bug');
  const { redis, reported } = failingWith(t, error);
  assertError(redis.block(['set a 1', 'lrange list 0 -1']), message);
  assertError(
    redis.call('eval', "redis.call('set', 'a', 1) redis.pcall('lrange', 'list', 0, -1)", 0),
    message,
  );
  assert.deepEqual(reported, [error, error]);
  assert.equal(redis.call('get', 'a'), null);
});

test('a malformed collection is described as damaged, and is not reported as an exception', (t) => {
  const { redis, reported, read } = failingWith(t, new Malformed());
  assertError(redis.call('lrange', 'list', 0, -1), /a collection is damaged/);
  assert.match(read(), /a collection is damaged/);
  assert.deepEqual(reported, []);
});
