import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../base/node-clock.ts';
import type { WriteOp, WriteResult } from '../service/kv-service.ts';
import { MachineService } from '#test/support/server/service/machine-service.js';
import { findLocks } from './locks.ts';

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
  const { service, put, found } = open();
  service.machine.upgrade(2, service.stampMs);
  put('services/web');
  const lease = put('locks/a', undefined, 'absent');
  put('locks/b', undefined, 'absent');
  put('of-the-holder', lease);
  assert.deepEqual(await found(), ['locks/a', 'locks/b']);
  put('locks/a', lease);
  assert.deepEqual(await found(), ['locks/b']);
});

test('every leased key written by release 1 is listed as a possible lock', async () => {
  const { service, put, found } = open();
  put('locks/a', undefined, 'absent');
  put('services/web');
  service.machine.upgrade(2, service.stampMs);
  put('services/mail');
  assert.deepEqual(await found(), ['locks/a', 'services/web']);
});

test('the first etcd client to request a lock holds it, and the others are queued', async () => {
  const { service, write, put } = open();
  service.machine.upgrade(2, service.stampMs);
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
  service.machine.upgrade(2, service.stampMs);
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
