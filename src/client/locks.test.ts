import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import type { KvraftError } from '../common/errors.ts';
import { startTestCluster } from '../verification/testing/index.ts';

const cluster = await startTestCluster({ servers: 1 });
after(() => cluster.close());

/** Long enough that the lease still exists on the server after the outage in which the client loses it. */
const TTL_MS = 1_500;

/** Runs a function while the cluster is down. */
async function duringOutage(run: () => Promise<unknown>): Promise<void> {
  cluster.crash(0);
  try {
    await run();
  } finally {
    cluster.restart(0);
  }
}

const lost = ({ signal }: { readonly signal: AbortSignal }): Promise<unknown> =>
  signal.aborted ? Promise.resolve() : once(signal, 'abort');

test('lock() rejects with LOCK_LOST if the lock’s key was deleted', async () => {
  const db = await cluster.client();
  assert.equal(await db.lock('lock', {}, () => 'done'), 'done');
  await assert.rejects(
    db.lock('lock', {}, () => db.delete('lock')),
    { code: 'LOCK_LOST', outcome: 'unknown' },
  );
});

test('closing a client marks its leases and locks as lost, and ends its lock waits', async () => {
  const [one, two] = await Promise.all([cluster.client(), cluster.client()]);
  const lease = await one.lease();
  const leadership = await one.election('abandoned').campaign();
  await two.election('held').campaign();
  const waiting = assert.rejects(
    one.lock('held', {}, () => assert.fail('held by another')),
    { code: 'CLOSED' },
  );
  const closed = one.close();
  assert.equal((lease.signal.reason as KvraftError).code, 'LEASE_LOST');
  assert.equal((leadership.signal.reason as KvraftError).code, 'LOCK_LOST');
  assert.deepEqual([lease.isHeld, leadership.isHeld], [false, false]);
  await Promise.all([closed, waiting]);
});

test('leases and locks lost during an outage can still be released afterwards', async () => {
  const db = await cluster.client();
  const lease = await db.lease({ ttl: TTL_MS });
  await db.put('attached key', 'x', { lease });
  const leadership = await db.election('leader', { ttl: TTL_MS }).campaign('me');
  await duringOutage(() => Promise.all([lost(lease), lost(leadership)]));
  await Promise.all([lease.revoke(), leadership.resign()]);
  assert.deepEqual(await db.getMany(['attached key', 'leader']), [null, null]);
});

/** A release has only the client's short timeout, which a slow machine can exceed even while the cluster is up. */
async function retried(release: () => Promise<void>): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await release();
    } catch (error) {
      if ((error as KvraftError).code !== 'TIMEOUT' || attempt === 25) throw error;
    }
  }
}

test('a failed release is reported and can be retried', async () => {
  const db = await cluster.client({ timeout: 200 });
  const patient = { timeout: 10_000 };
  const lease = await db.lease(patient);
  const leadership = await db.election('leader').campaign('me');
  const release = [() => lease.revoke(), () => leadership.resign()];
  const locked = db.lock('lock', {}, () => {
    cluster.crash(0);
  });
  await assert.rejects(locked, {
    code: 'TIMEOUT',
    outcome: 'unknown',
    message: /^the function completed, but the lock/,
  });
  for (const each of release) await assert.rejects(each(), { code: 'TIMEOUT' });
  cluster.restart(0);
  await db.put('up', 'again', patient);
  for (const each of release) await retried(each);
  assert.equal(await db.get('leader', patient), null);
  const late = await db.lease(patient);
  await db.close();
  await assert.rejects(late.revoke(), { code: 'CLOSED' });
});

test('the locked function’s error takes precedence over a failed release', async () => {
  const db = await cluster.client({ timeout: 200 });
  const failing = db.lock('other lock', {}, () => {
    cluster.crash(0);
    throw new Error('inside');
  });
  await assert.rejects(failing, { message: 'inside' });
  cluster.restart(0);
});

test('a lock whose key would exceed a quota is refused with QUOTA_EXCEEDED', async () => {
  const db = await cluster.client();
  await db.quotas.set('full/', { keys: 0 });
  const refused = { code: 'QUOTA_EXCEEDED', outcome: 'not-applied' };
  const run = (): never => assert.fail('the lock was acquired');
  await assert.rejects(db.lock('full/lock', {}, run), refused);
  await assert.rejects(db.tryLock('full/lock', {}, run), refused);
  await assert.rejects(db.election('full/lock').campaign(), refused);
});
