import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { etcdAnswers } from '../etcd-answers.ts';
import { backendOf, bytesOf, put, serve } from '#test/support/server/protocols/etcd/etcd.js';

const KV = 'etcdserverpb.KV';
const TOO_MANY = /^Error: 8: etcdserver: too many requests$/;

/** Opens a service whose clock is frozen, so that rate quotas do not refill. */
async function open(t: TestContext, leasesMax = 10) {
  const store = new GuardedStore({ ...nodeClock, monotonicMs: () => 0 }, { leasesMax });
  const [ada, app] = [{ token: store.addToken('ada').text }, { token: store.addToken('app').text }];
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  for (const value of '123') await put(store, 'app/k', value);
  return { store, client, ada, app };
}

test('ranges and election leaders are audited', async (t) => {
  const { store, client, app } = await open(t);
  await client.ask(KV, 'Range', { key: bytesOf('app/k'), serializable: true }, app);
  await client.ask(KV, 'Range', { key: bytesOf('app/'), range_end: bytesOf('app0') }, app);
  await client.ask('v3electionpb.Election', 'Leader', { name: bytesOf('app') }, app);
  await assert.rejects(client.ask(KV, 'Range', { key: bytesOf('secret') }, app), /permission denied/);
  assert.deepEqual(store.audited, [
    'app did get app/k',
    'app did range app/',
    'app did range app/',
    'app may not get secret',
  ]);
});

test('reads and writes above a rate quota get "too many requests"', async (t) => {
  const { store, client, app } = await open(t);
  store.change({ action: 'set-quota', prefix: 'app/k', requests: 1 });
  const key = bytesOf('app/k');
  await client.ask(KV, 'Range', { key }, app);
  await assert.rejects(client.ask(KV, 'Range', { key }, app), TOO_MANY);
  await assert.rejects(
    client.ask(KV, 'Range', { key: bytesOf('app/'), range_end: bytesOf('app0') }, app),
    TOO_MANY,
  );
  await assert.rejects(client.ask(KV, 'Put', { key }, app), TOO_MANY);
});

test('a lock that was admitted is not lost to a rate quota', async (t) => {
  const { store, client, app } = await open(t);
  store.change({ action: 'set-quota', prefix: 'app/lock', requests: 1 });
  const { key } = await client.ask('v3lockpb.Lock', 'Lock', { name: bytesOf('app/lock') }, app);
  assert.equal(store.valueOf(String(key)), '');
});

test('only an administrator can compact, and both outcomes are audited', async (t) => {
  const { store, client, ada, app } = await open(t);
  const { oldestVersion } = store.machine;
  await assert.rejects(client.ask(KV, 'Compact', { revision: 4 }, app), /permission denied/);
  assert.equal(store.machine.oldestVersion, oldestVersion);
  await client.ask(KV, 'Compact', { revision: 4 }, ada);
  assert.deepEqual(store.audited, ['app may not compact', 'ada did compact 3']);
});

test('a lock fails if the cluster has no capacity for its lease', async (t) => {
  const { store, client, app } = await open(t, 0);
  await assert.rejects(client.ask('v3lockpb.Lock', 'Lock', { name: bytesOf('app/lock') }, app), TOO_MANY);
  assert.equal(store.machine.keyCount, 1);
});

test('a lock or campaign whose other candidates the user cannot read is denied before it writes', async (t) => {
  const { store, client, app } = await open(t);
  store.change({ action: 'set-role', role: 'app', grants: { read: [], write: ['lock/1'], manage: [] } });
  const { version } = store.machine;
  const request = { name: bytesOf('lock') };
  await assert.rejects(client.ask('v3lockpb.Lock', 'Lock', request, app), /permission denied/);
  await assert.rejects(client.ask('v3electionpb.Election', 'Campaign', request, app), /permission denied/);
  assert.equal(store.machine.version, version);
});

test('a transaction needs the permissions of a branch that names a future revision', async (t) => {
  const { store, client, app } = await open(t);
  const request = {
    success: [{ request_put: { key: bytesOf('app/k') } }],
    failure: [
      { request_range: { key: bytesOf('app/k'), revision: 99 } },
      { request_delete_range: { key: bytesOf('secret') } },
    ],
  };
  await assert.rejects(client.ask(KV, 'Txn', request, app), /permission denied/);
  assert.equal(store.valueOf('app/k'), '3');
});
