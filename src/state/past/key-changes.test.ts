import assert from 'node:assert/strict';
import { test } from 'node:test';
import { set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';

const KEY = 'redis/0/777';

const deletions: Readonly<Record<string, readonly [type: string, (redis: Redis) => unknown]>> = {
  FLUSHALL: ['delete', (redis) => redis.call('flushall')],
  'a flush of the store': ['delete', ({ client }) => client.do(5, { op: 'flush' })],
  'the end of a lease': ['expire', ({ client }) => client.do(5, { op: 'lease-revoke', lease: 1 })],
};

for (const [name, [type, remove]] of Object.entries(deletions))
  test(`a key's history dates ${name} by when the key disappeared, before and after its record is removed`, () => {
    const redis = new Redis({ eagerKeysMax: 10 });
    const { machine } = redis.opened;
    redis.client.do(1, { op: 'lease-grant', ttlMs: 1e6 });
    for (let i = 1; i <= 1_100; i++) redis.client.do(1, set(`redis/0/${i}`, 'a', { lease: 1 }));
    redis.nowMs = 5;
    remove(redis);
    const listed = (before: number): unknown[] =>
      machine.past
        .changesOf(KEY, before, 9)
        .map((each) => [each.version, each.type, each.stampMs, each.previous?.version]);
    const expected = [
      [1_101, type, 5, 777],
      [777, 'put', 1, undefined],
    ];
    assert.deepEqual(listed(Infinity), expected);
    redis.nowMs = 50;
    redis.settle();
    assert.deepEqual(redis.stored, []);
    for (const before of [Infinity, 1_102]) assert.deepEqual(listed(before), expected);
    assert.deepEqual(listed(1_101), expected.slice(1));
  });

test('a version inside a request that deletes keys leads to the version before it', () => {
  const redis = new Redis();
  redis.call('set', 'a', 1);
  redis.call('mset', 'b', 1, 'c', 1);
  redis.call('rename', 'a', 'd');
  redis.call('flushall');
  const found = [1, 2, 3, 4, 5, 6, 7, 8].map((at) => redis.opened.machine.revisions.beforeDeletion(at));
  assert.deepEqual(found, [1, 2, 3, 3, 5, 5, 5, 8]);
});
