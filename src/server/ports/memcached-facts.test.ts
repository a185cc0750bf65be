import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from '#test/support/state/redis/redis.js';
import { nodeClock } from '../../base/node-clock.ts';
import { memcachedFacts } from './memcached-facts.ts';

test('stats reports the bytes in use, the quota on all keys, and the threads', () => {
  const store = new Redis();
  const context = {
    clock: nodeClock,
    admission: {},
    machine: store.opened.machine,
    measured: () => ({ store: { entryBytesOnDisk: 8_192, dirtyBytes: 100 } }),
    config: { clientThreads: 2 },
  };
  const facts = memcachedFacts(0, context as Parameters<typeof memcachedFacts>[1]);
  const stats = (): unknown[] =>
    ['bytes', 'limit_maxbytes', 'threads'].map((name) => new Map(facts.general()).get(name));
  assert.deepEqual(stats(), [8_292, 0, 3]);
  store.client.do(store.nowMs, { op: 'access', change: { action: 'set-quota', prefix: '', bytes: 4_096 } });
  assert.deepEqual(stats(), [0, 4_096, 3]);
  store.call('set', 'page', 'hello');
  store.settle();
  assert.deepEqual(stats(), ['redis/0/pagehello'.length, 4_096, 3]);
});
