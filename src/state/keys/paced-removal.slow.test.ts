import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { bytes, checkSaved, Client, expire, open, set, textOf } from '#test/support/state/kv.js';
import type { Opened } from '#test/support/state/kv.js';
import type { KvStateMachine } from '../machine/machine.ts';
import { allOps } from '#test/support/state/op-arbitraries.js';
import type { Op } from '../../api/ops.ts';
import type { KvOptions } from '../options.ts';
import type { OpResult } from '../../api/replies.ts';
import { soak } from '#test/support/full.js';

const many = (count: number, more: Parameters<typeof set>[2], prefix = 'k'): Op[] =>
  Array.from({ length: count }, (_, i) => set(`${prefix}${100 + i}`, 'x', more));

/** No key is removed at once, as if there were too many. */
const PACED: Partial<KvOptions> = { expiredKeysMax: 10, eagerKeysMax: 0 };

test('keys that expire together disappear together, and are removed in batches with pauses in between', () => {
  const opened = open(PACED);
  const { machine } = opened;
  new Client(machine).batch(0, many(35, { ttlMs: 50 }));
  const removed: [number, number][] = [];
  for (let due = machine.nextDeadlineMs() ?? 0; due < 1_000; due = machine.nextDeadlineMs() ?? Infinity) {
    const before = machine.keyCount;
    expire(machine, due);
    removed.push([due, before - machine.keyCount]);
    assert.deepEqual(machine.range({ start: '', end: 'z', limit: 100, bytesMax: 1_000 }).entries, []);
    assert.equal(textOf(machine, 'k134'), undefined);
    checkSaved(opened);
  }
  assert.deepEqual(removed, [
    [50, 10],
    [70, 10],
    [90, 10],
    [110, 5],
  ]);
});

test('keys that expire in quick succession are removed no faster than those that expire together', () => {
  const { machine } = open(PACED);
  const client = new Client(machine);
  for (let i = 0; i < 100; i++) {
    client.batch(0, many(3, { ttlMs: 1_000 + i }, `${i} `));
  }
  for (let stampMs = 1_000; stampMs < 1_100; stampMs++) expire(machine, stampMs);
  assert(machine.keyCount >= 300 - 6 * 10, `${machine.keyCount} keys are left`);
});

test('revoking a lease that was just filled does not enlarge the removal batch', () => {
  const { machine } = open(PACED);
  const client = new Client(machine);
  const { lease = 0 } = client.do(0, { op: 'lease-grant', ttlMs: 1_000 });
  client.batch(0, many(100, { lease }));
  client.do(1, { op: 'lease-revoke', lease });
  expire(machine, 1);
  assert(machine.keyCount >= 90);
});

test('removal keeps up with the write rate, so the backlog of expired keys stays bounded', () => {
  const { machine } = open(PACED);
  const client = new Client(machine);
  let most = 0;
  for (let stampMs = 0; stampMs < 10_000; stampMs += 10) {
    client.batch(
      stampMs,
      Array.from({ length: 30 }, (_, i) => set(`${stampMs} ${i}`, 'x', { ttlMs: 40 })),
    );
    if ((machine.nextDeadlineMs() ?? Infinity) <= stampMs) expire(machine, stampMs);
    most = Math.max(most, machine.keyCount);
  }
  assert(most <= 300, `${most} keys were stored, though 150 lived at once`);
});

test('a lease with many keys does not delay the expiry of a lock on another lease', () => {
  const { machine } = open(PACED);
  const client = new Client(machine);
  const grant: Op = { op: 'lease-grant', ttlMs: 50 };
  const [large, small] = client.batch(0, [grant, { ...grant, ttlMs: 60 }]).map(({ lease }) => lease ?? 0);
  client.batch(0, [...many(100, { lease: large as number }), set('lock', 'x', { lease: small as number })]);
  client.batch(0, many(100, { ttlMs: 50 }, 'other '));
  expire(machine, 50);
  const { version } = machine;
  expire(machine, 70);
  const events = machine.past.changes(version + 1, 100);
  assert(events !== 'compacted');
  assert(events.some(({ type, key }) => type === 'expire' && key === 'lock'));
});

test('a removal batch of large values stops at its byte limit', () => {
  const { machine } = open({ expiredBytesMax: 3_000, eagerKeysMax: 0 });
  const client = new Client(machine);
  client.batch(
    0,
    [1, 2, 3, 4, 5].map((i) => set(`k${i}`, 'x'.repeat(1_500), { ttlMs: 1 })),
  );
  expire(machine, 1);
  assert.equal(machine.keyCount, 3);
});

const runs = soak ? 10_000 : 300;
const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
const ops = allOps({
  key: fc.constantFrom(...keys),
  value: fc.constantFrom('', '7', 'x').map(bytes),
  flags: fc.constant(0),
  ttlMs: fc.constantFrom(0, 1, 5, 20, 20),
  // A version that no key has. Real versions differ between the machines, because each removal takes one.
  version: fc.constant(1_000_000),
  by: fc.constantFrom(1n, 9n),
  lease: fc.constantFrom(1, 2, 3, 4),
  // A transaction compares and returns versions.
}).filter(({ op }) => op !== 'transaction');

const step = fc.record({
  laterMs: fc.constantFrom(0, 0, 1, 4, 10, 30),
  action: fc.oneof(
    { weight: 6, arbitrary: fc.array(ops, { minLength: 1, maxLength: 8 }) },
    { weight: 3, arbitrary: fc.constant('expire' as const) },
    { weight: 1, arbitrary: fc.constant('restart' as const) },
  ),
});

const withoutVersions = (results: readonly OpResult[]): unknown =>
  results.map((each) => ({ ...each, version: 0 }));

/** Returns what a reader sees. */
const seen = (machine: KvStateMachine): unknown => [
  keys.map((key) => [textOf(machine, key), machine.get(key)?.expiresAtMs]),
  machine.range({ start: '', end: null, limit: 100, bytesMax: 1e6 }).entries.map(({ key }) => key),
  [1, 2, 3, 4].map((lease) => machine.lease(lease)),
];

/** Returns the values that a watcher of all changes saw for each key, without distinguishing how a key was removed. */
function watched(machine: KvStateMachine): Map<string, string[]> {
  const events = machine.past.changes(1, Infinity);
  assert(events !== 'compacted');
  const histories = new Map(keys.map((key) => [key, ['gone']]));
  const add = (key: string, what: string): void => void histories.get(key)?.push(what);
  for (const { type, key, record } of events) {
    if (record !== null) add(key, Buffer.from(record.value).toString('latin1'));
    else if (type !== 'flush') add(key, 'gone');
    else for (const each of keys) if (histories.get(each)?.at(-1) !== 'gone') add(each, 'gone');
  }
  return histories;
}

test('the pace of removal is invisible to readers, writers and watchers, even across restarts', async () => {
  const options: Partial<KvOptions> = { sessionTtlMs: 1e12, purgedRecordsMax: 1 };
  let waited = 0;
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const slow: Partial<KvOptions> = { ...options, expiredKeysMax: 1, eagerKeysMax: 0 };
    const atOnce = open(options).machine;
    const steady = open(slow).machine;
    let restarting: Opened = open(slow);
    const clients = [atOnce, steady, restarting.machine].map((machine) => new Client(machine));
    const machines = (): KvStateMachine[] => [atOnce, steady, restarting.machine];
    let stampMs = 0;
    const compare = (): void => {
      assert.deepEqual(seen(steady), seen(atOnce));
      assert.equal(restarting.machine.stateHash(), steady.stateHash());
      assert.equal(restarting.machine.nextDeadlineMs(), steady.nextDeadlineMs());
    };
    for (const { laterMs, action } of steps) {
      stampMs += laterMs;
      if (action === 'expire') for (const machine of machines()) expire(machine, stampMs);
      else if (action === 'restart') {
        checkSaved(restarting);
        restarting = open(slow, restarting.storage.copy());
      } else {
        const [expected, ...others] = machines().map((machine, i) => {
          const client = clients[i] as Client;
          client.machine = machine;
          return withoutVersions(client.batch(stampMs, action));
        });
        for (const results of others) assert.deepEqual(results, expected);
      }
      compare();
      if (steady.keyCount > atOnce.keyCount) waited++;
    }
    while ((steady.nextDeadlineMs() ?? Infinity) < 1e11) {
      stampMs = Math.max(stampMs, steady.nextDeadlineMs() ?? 0);
      for (const machine of machines()) expire(machine, stampMs);
      compare();
    }
    assert.equal(steady.keyCount, atOnce.keyCount);
    assert.deepEqual(watched(steady), watched(atOnce));
  });
  await fc.assert(property, { seed: 5, numRuns: runs });
  assert(waited > runs, `keys waited for their removal ${waited} times`);
});
