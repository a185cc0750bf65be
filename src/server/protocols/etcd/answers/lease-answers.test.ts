import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { etcdAnswers } from '../etcd-answers.ts';
import { backendOf, bytesOf, openStore, put, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { leaseAnswers } from './lease-answers.ts';

const LEASE = 'etcdserverpb.Lease';

test('a lease has the id chosen by its client or a generated one, and a TTL of at least two seconds', async (t) => {
  const store = openStore();
  const client = await serve(t, { [LEASE]: leaseAnswers(backendOf(store)) }, store);
  const chosen = 2n ** 63n - 1n;
  const named = await client.ask(LEASE, 'LeaseGrant', { TTL: 100, ID: chosen });
  assert.deepEqual([named.ID, named.TTL], [chosen, 100]);
  const own = await client.ask(LEASE, 'LeaseGrant', { TTL: 1 });
  assert.equal(own.TTL, 2);
  const { leases } = await client.ask(LEASE, 'LeaseLeases', {});
  assert.deepEqual(
    leases.map(({ ID }) => ID),
    [own.ID, chosen],
    'leases are listed in order of expiry',
  );
  await assert.rejects(
    client.ask(LEASE, 'LeaseGrant', { TTL: 1, ID: chosen }),
    /^Error: 9: etcdserver: lease already exists$/,
  );
  await assert.rejects(
    client.ask(LEASE, 'LeaseGrant', { TTL: 9_000_000_001 }),
    /^Error: 11: etcdserver: too large lease TTL$/,
  );
});

test('a lease reports its remaining time and its keys until it is revoked', async (t) => {
  const store = openStore();
  const client = await serve(t, { [LEASE]: leaseAnswers(backendOf(store)) }, store);
  const { ID } = await client.ask(LEASE, 'LeaseGrant', { TTL: 100, ID: -7n });
  assert.equal(ID, -7n);
  await put(store, 'a', '1', 1);
  const shown = await client.ask(LEASE, 'LeaseTimeToLive', { ID, keys: true });
  assert.deepEqual([shown.ID, shown.grantedTTL, shown.keys.map(String)], [ID, 100, ['a']]);
  assert.ok(shown.TTL > 90 && shown.TTL <= 100);
  assert.deepEqual((await client.ask(LEASE, 'LeaseTimeToLive', { ID })).keys, []);
  await client.ask(LEASE, 'LeaseRevoke', { ID });
  assert.equal(store.machine.get('a'), undefined);
  assert.equal((await client.ask(LEASE, 'LeaseTimeToLive', { ID })).TTL, -1);
  await assert.rejects(
    client.ask(LEASE, 'LeaseRevoke', { ID }),
    /^Error: 5: etcdserver: requested lease not found$/,
  );
});

test('one stream renews many leases, and reports those that do not exist', async (t) => {
  const store = openStore();
  const client = await serve(t, { [LEASE]: leaseAnswers(backendOf(store)) }, store);
  for (const ID of [5n, 6n]) await client.ask(LEASE, 'LeaseGrant', { TTL: 10, ID });
  const before = store.machine.lease(1)?.expiresAtMs ?? 0;
  store.pass(5_000);
  const call = client.open(LEASE, 'LeaseKeepAlive');
  for (const ID of [5n, 404n, 6n]) call.send({ ID });
  const answers = await call.until((responses) => responses.length === 3);
  const ttls = new Map(answers.map(({ ID, TTL }) => [ID, TTL]));
  assert.deepEqual([ttls.get(5n), ttls.get(6n), ttls.get(404n)], [10, 10, 0]);
  assert.ok((store.machine.lease(1)?.expiresAtMs ?? 0) >= before + 5_000, 'the lease was renewed');
  call.stream.end();
  await call.closed;
  assert.equal(call.status?.code, 0);
});

test('a renewal that is followed by a revocation still reports the TTL', async (t) => {
  const store = openStore();
  const client = await serve(t, { [LEASE]: leaseAnswers(backendOf(store)) }, store);
  const call = client.open(LEASE, 'LeaseKeepAlive');
  for (let ID = 1n; ID <= 10n; ID++) {
    await client.ask(LEASE, 'LeaseGrant', { TTL: 10, ID });
    call.send({ ID });
    await client.ask(LEASE, 'LeaseRevoke', { ID });
  }
  const answers = await call.until((responses) => responses.length === 10);
  assert.deepEqual(new Set(answers.map(({ TTL }) => TTL)), new Set([10]));
});

test('any writer can renew a shared lease, but only one who can write all its keys can revoke it', async (t) => {
  const store = new GuardedStore(nodeClock);
  store.change(
    { action: 'set-role', role: 'reader', grants: { read: [''], write: [], manage: [] } },
    { action: 'set-user', user: 'reader', roles: ['reader'], password: null },
  );
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const [ada, app, reader] = ['ada', 'app', 'reader'].map((user) => ({ token: store.addToken(user).text }));
  for (const [ID, kvraft_shared, key, byApp] of [
    [101n, true, 'app/a', 'renews revokes'],
    [102n, true, 'config/a', 'renews denied'],
    [103n, false, 'app/b', 'denied denied'],
  ] as const) {
    await client.ask(LEASE, 'LeaseGrant', { TTL: 100, ID, kvraft_shared }, ada);
    await client.ask('etcdserverpb.KV', 'Put', { key: bytesOf(key), lease: ID }, ada);
    const outcomes = async (user: typeof app): Promise<string> => {
      const ask = (method: 'LeaseKeepAlive' | 'LeaseRevoke', done: string): Promise<string> =>
        client.ask(LEASE, method, { ID }, user).then(
          () => done,
          (error: Error) => error.message.replace('7: etcdserver: permission ', ''),
        );
      return `${await ask('LeaseKeepAlive', 'renews')} ${await ask('LeaseRevoke', 'revokes')}`;
    };
    assert.equal(await outcomes(reader), 'denied denied');
    assert.equal(await outcomes(app), byApp);
  }
});
