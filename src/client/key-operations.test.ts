import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE } from '../common/releases.ts';
import type { Client } from './client.ts';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import { openClient } from './open-client.ts';

interface Bench {
  readonly cluster: FakeCluster;
  readonly db: Client;
  /** Runs the simulation until the call completes. */
  readonly done: <T>(call: Promise<T>) => Promise<T>;
}

async function open(): Promise<Bench> {
  const cluster = new FakeCluster(1);
  const { scheduler, process, prng, dial } = cluster;
  const done = async <T>(call: Promise<T>): Promise<T> => {
    // Avoid an unhandled rejection. The caller awaits the returned promise.
    call.catch(() => undefined);
    scheduler.runFor(1_000);
    return call;
  };
  const db = await done(
    openClient({ servers: 'fake:8000' }, { clock: process.clock, prng, dial }, new Set()),
  );
  return { cluster, db, done };
}

test('increment creates a missing key, stops at 0, wraps around at 2^64, and rejects a non-numeric value', async () => {
  const { db, done } = await open();
  const count = async (by?: number): Promise<bigint> => (await done(db.increment('n', by))).value;
  assert.equal(await count(), 1n);
  assert.equal(await count(5), 6n);
  assert.equal(await count(-10), 0n);
  await done(db.put('n', String(2n ** 64n - 2n)));
  assert.equal(await count(), 2n ** 64n - 1n);
  assert.equal(await count(2), 1n);
  assert.equal((await done(db.get('n')))?.string(), '1');
  await done(db.put('n', 'five'));
  await assert.rejects(done(db.increment('n')), { code: 'NOT_A_NUMBER', outcome: 'not-applied' });
  assert.equal((await done(db.get('n')))?.string(), 'five');
  for (const by of [0.5, NaN, 2 ** 53, '1', null, 1n])
    await assert.rejects(db.increment('n', by as number), { code: 'INVALID_ARGUMENT' }, String(by));
});

test('incrementing an existing counter does not extend its TTL', async () => {
  const { db, done } = await open();
  const count = async (): Promise<bigint> => (await done(db.increment('n', 1, { ttl: 3_500 }))).value;
  assert.deepEqual([await count(), await count(), await count()], [1n, 2n, 3n]);
  assert.ok(((await done(db.get('n')))?.ttl ?? 0) <= 1_000);
  await assert.rejects(db.increment('n', 1, { ttl: 0 }), { code: 'INVALID_ARGUMENT' });
});

test('touch returns the entry with its new TTL, or null for a missing key', async () => {
  const { db, done } = await open();
  assert.equal(await done(db.touch('k', 5_000)), null);
  const { version } = await done(db.put('k', 'v', { flags: 7 }));
  const entry = await done(db.touch('k', 5_000));
  assert.deepEqual(
    [entry?.key, entry?.string(), entry?.version, entry?.ttl, entry?.flags],
    ['k', 'v', version, 5_000, 7],
  );
  assert.ok(((await done(db.get('k')))?.ttl ?? 0) > 0);
  assert.equal((await done(db.touch('k', null)))?.ttl, null);
  assert.equal((await done(db.get('k')))?.ttl, null);
  // The TTL is required, so that omitting it cannot remove the expiry by accident.
  for (const ttl of [undefined, 0, '5s'])
    await assert.rejects(db.touch('k', ttl as number), { code: 'INVALID_ARGUMENT' }, String(ttl));
});

test('getset returns the previous value, even if it is empty', async () => {
  const { db, done } = await open();
  assert.equal((await done(db.getset('k', ''))).previous, null);
  assert.equal((await done(db.getset('k', '{"a":1}'))).previous?.string(), '');
  const { previous, version } = await done(db.getset('k', 'new'));
  assert.deepEqual([previous?.json(), previous?.flags], [{ a: 1 }, 0]);
  const entry = await done(db.get('k'));
  assert.deepEqual([entry?.string(), entry?.version], ['new', version]);
});

test('an operation that needs a newer cluster version fails alone, with upgrade instructions', async () => {
  const { cluster, db, done } = await open();
  const calls = [db.put('a', '1'), db.settings.set('redisRdbVersion', 11), db.put('b', '1')] as const;
  for (const call of calls) call.catch(() => undefined);
  await done(calls[0]);
  await done(calls[2]);
  const refusal = { code: 'UNSUPPORTED_VERSION', outcome: 'not-applied', message: /kvraft upgrade --finish/ };
  await assert.rejects(calls[1], refusal);
  cluster.machine.upgrade(RELEASE, 0);
  await done(db.settings.set('redisRdbVersion', 11));
});
