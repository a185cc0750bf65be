import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../base/node-clock.ts';
import type { WriteOp, WriteResult } from '../service/kv-service.ts';
import { MachineService } from '#test/support/server/service/machine-service.js';
import { EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import { Permissions } from '../../state/access/permissions.ts';
import { findLocks, guessRedisLocks } from './locks.ts';
import { largeCase } from '#test/support/full.js';

const START = { lease: 0, key: '' };

function open() {
  const service = new MachineService();
  const write = (...ops: WriteOp[]): readonly WriteResult[] => {
    let results: readonly WriteResult[] = [];
    service.write(ops, 0, (outcome) => (results = outcome.ok ? outcome.results : []));
    service.finishOne();
    return results;
  };
  const grant = (): number => write({ op: 'lease-grant', ttlMs: 60_000 })[0]?.lease ?? 0;
  const put = (key: string, lease = grant(), when: 'always' | 'absent' = 'always'): number => {
    write({ op: 'set', key, value: Buffer.from('v'), flags: 0, ttlMs: 0, when, lease });
    return lease;
  };
  const found = async (): Promise<string[]> =>
    (await findLocks(service.machine, nodeClock, START, 100, null)).map(({ key }) => key);
  return { service, write, put, found };
}

test('a leased key that was set only if absent is a lock until it is overwritten', async () => {
  const { put, found } = open();
  put('services/web');
  const lease = put('locks/a', undefined, 'absent');
  put('locks/b', undefined, 'absent');
  put('of-the-holder', lease);
  assert.deepEqual(await found(), ['locks/a', 'locks/b']);
  put('locks/a', lease);
  assert.deepEqual(await found(), ['locks/b']);
});

test('a leased key that release 1 has stored without its mark is listed as a possible lock', async (t) => {
  const { service, put, found } = open();
  put('locks/a', undefined, 'absent');
  put('services/web');
  put('services/mail');
  const { listings } = service.machine;
  const listed = listings.leasedKeys(START, 100);
  t.mock.method(listings, 'leasedKeys', () =>
    listed.map((each) => (each.key === 'services/mail' ? each : { lease: each.lease, key: each.key })),
  );
  assert.deepEqual(await found(), ['locks/a', 'services/web']);
});

test('the first etcd client to request a lock holds it, and the others are queued', async () => {
  const { service, write, put } = open();
  const leases = [0xabcden, 0x7n, 0x123n].map((name) => {
    const lease = write({ op: 'lease-open', ttlMs: 60_000, name })[0]?.lease;
    return put(`jobs/${name.toString(16)}`, lease);
  });
  const locks = await findLocks(service.machine, nodeClock, START, 100, null);
  assert.deepEqual(
    locks.map(({ key, queue }) => [key, queue]),
    [['jobs/abcde', leases.slice(1)]],
  );
});

test('a paged scan finds a few locks among many leased keys', async () => {
  const { service, write, put } = open();
  const lease = put('services/first');
  const set = (i: number): WriteOp => ({
    ...{ op: 'set', key: `events/e${i}`, value: Buffer.from('v'), flags: 0, ttlMs: 0, when: 'always', lease },
  });
  write(...Array.from({ length: 5_000 }, (_, i) => set(i)));
  for (const key of ['a', 'b', 'c']) put(key, undefined, 'absent');
  const first = await findLocks(service.machine, nodeClock, START, 2, null);
  assert.deepEqual(
    first.map(({ key }) => key),
    ['a', 'b'],
  );
  const rest = await findLocks(service.machine, nodeClock, first.at(-1) ?? START, 2, null);
  assert.deepEqual(
    rest.map(({ key }) => key),
    ['c'],
  );
});

test(
  'readable Redis strings that expire and are named like a lock are possible locks',
  largeCase,
  async () => {
    const redis = new Redis();
    for (let at = 0; at < 2_500; at++) redis.call('SET', `cache:${at}`, 'v', 'PX', 1_000);
    redis.call('SET', 'locks:report', 'v', 'NX', 'PX', 30_000);
    redis.call('SET', 'bull:mail:7:lock', 'v', 'PX', 20_000);
    redis.call('SET', 'jobLock', 'v', 'PXAT', EPOCH_MS + 25_000);
    for (const name of ['blocked:ada', 'clock', 'locks:released']) redis.call('SET', name, 'v', 'PX', 10_000);
    redis.call('DEL', 'locks:released');
    redis.call('SET', 'locks:count', '1');
    redis.block(['SADD locks:names a', 'PEXPIRE locks:names 10000']);
    const found = async (limit: number, permissions: Permissions | null): Promise<string[]> =>
      (await guessRedisLocks(redis.opened.machine, nodeClock, limit, permissions)).map(({ key }) => key);
    const all = ['redis/0/bull:mail:7:lock', 'redis/0/jobLock', 'redis/0/locks:report'];
    assert.deepEqual(await found(100, null), all);
    assert.deepEqual(await found(1, null), all.slice(0, 1));
    assert.deepEqual(
      await found(1, new Permissions([{ read: ['redis/0/locks:'], write: [], manage: [] }])),
      all.slice(2),
    );
  },
);
