import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { KvraftError } from '../common/errors.ts';
import { startTestCluster } from '../verification/testing/index.ts';
import type { Client } from './client.ts';
import type { Lease, Registration } from './coordination.ts';
import type { PutOptions } from './options.ts';

const cluster = await startTestCluster({ servers: 3 });
const observer = await cluster.client({ timeout: 60_000 });
after(() => cluster.close());

/** Short, so that the client soon notices a loss. On a slow machine, a lease can also be lost without a cause. */
const BRIEF = { ttl: 400, timeout: 60_000 };

/** Records the lease of each write, and fails a write if `failures` has an error for it. */
function intercept(db: Client, failures: KvraftError[] = []): Lease[] {
  const put = db.put.bind(db);
  const leases: Lease[] = [];
  db.put = async (key, value, options: PutOptions = {}) => {
    const failure = failures.shift();
    if (failure?.outcome === 'not-applied') throw failure;
    const result = await put(key, value, options);
    leases.push(options.lease as Lease);
    if (failure) throw failure;
    return result;
  };
  return leases;
}

/** Resolves with the key's value as of a time when the registration held. */
async function registeredValue(registration: Registration, key: string): Promise<string | undefined> {
  for (;;) {
    if (!registration.isRegistered) await once(registration, 'registered');
    let wasLost = false;
    registration.once('lost', () => (wasLost = true));
    const entry = await observer.get(key);
    if (!wasLost && registration.isRegistered) return entry?.string();
  }
}

/** Crashes a majority until the registration is lost. */
async function lose(registration: Registration, meanwhile = (): unknown => undefined): Promise<void> {
  if (!registration.isRegistered) await once(registration, 'registered');
  const lost = once(registration, 'lost');
  for (const server of [0, 1]) cluster.crash(server);
  assert.equal(((await lost) as KvraftError[])[0]?.code, 'LEASE_LOST');
  assert.equal(registration.isRegistered, false);
  meanwhile();
  for (const server of [0, 1]) cluster.restart(server);
}

test('a registration survives a leader failure, and deregistering deletes its key', async () => {
  const db = await cluster.client();
  const value = Buffer.from('up');
  const leader = await cluster.leader();
  const registering = db.register('failover', value, { ttl: 600_000, timeout: 60_000 });
  value.fill(0);
  cluster.crash(leader);
  const registration = await registering;
  cluster.restart(leader);
  assert.equal(registration.isRegistered, true);
  assert.equal((await observer.get('failover'))?.string(), 'up');
  await Promise.all([registration.deregister(), registration.deregister()]);
  assert.equal(registration.isRegistered, false);
  assert.equal(await observer.get('failover'), null);
});

test('a key is written again after each loss of its lease, despite failed attempts', async () => {
  const db = await cluster.client({ timeout: 60_000 });
  const failures: KvraftError[] = [];
  const leases = intercept(db, failures);
  await using registration = await db.register('again', 'up', BRIEF);
  for (const failure of [
    new KvraftError('OVERLOADED', 'busy', { retryable: true }),
    new KvraftError('SESSION_EXPIRED', 'too late', { outcome: 'unknown' }),
  ]) {
    await lose(registration, () => failures.push(failure));
    // Remove the key, as the cluster does once the old lease expires.
    await Promise.all([leases.at(-1)?.revoke(), once(registration, 'registered')]);
    assert.equal(await registeredValue(registration, 'again'), 'up');
  }
  assert.deepEqual(failures, []);
});

test('deregistering during an outage stops the attempts and leaves no key', async () => {
  const db = await cluster.client({ timeout: 60_000 });
  const registration = await db.register('stopped', 'up', BRIEF);
  let stopping: Promise<void> | undefined;
  await lose(registration, () => {
    registration.on('registered', () => assert.fail('registered after deregister'));
    stopping = registration.deregister();
  });
  await stopping;
  assert.equal(await observer.get('stopped'), null);
});

test('a permanent failure rejects `register`, or later ends the registration with an error', async () => {
  const db = await cluster.client({ timeout: 60_000 });
  await assert.rejects(db.register('k'.repeat(251), ''), { code: 'TOO_LARGE' });
  await assert.rejects(db.register('key', '', { signal: AbortSignal.abort() }), { code: 'ABORTED' });
  const failures: KvraftError[] = [];
  intercept(db, failures);
  await using registration = await db.register('denied', 'up', BRIEF);
  const failed = once(registration, 'error');
  const denied = new KvraftError('PERMISSION_DENIED', 'denied');
  await lose(registration, () => failures.push(denied));
  assert.deepEqual(await failed, [denied]);
  assert.equal(registration.isRegistered, false);
});

test('deregistering leaves the key of a successor, and closing the client ends a registration silently', async () => {
  const [one, two] = [await cluster.client(), await cluster.client()];
  const first = await one.register('shared', 'first', { ttl: 600_000 });
  const second = await two.register('shared', 'second', { ttl: 600_000 });
  await first.deregister();
  assert.equal((await observer.get('shared'))?.string(), 'second');
  second.on('lost', () => assert.fail('lost after close'));
  await two.close();
  assert.equal(second.isRegistered, false);
});
