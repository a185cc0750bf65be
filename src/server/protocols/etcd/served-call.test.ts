import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import type { AccessChange } from '../../../api/access-change.ts';
import { GuardedStore, passwordHash } from '#test/support/server/service/access/guarded-store.js';
import { etcdAnswers } from './etcd-answers.ts';
import {
  backendOf,
  bytesOf,
  openStore,
  put,
  serve,
  type EtcdClient,
} from '#test/support/server/protocols/etcd/etcd.js';

const key = bytesOf('app/key');
const NEEDS_LEADER = { hasleader: 'true' };
const NO_LEADER = [14, 'etcdserver: no leader'];

async function watchOf(client: EtcdClient, fields: Readonly<Record<string, string>>) {
  const watch = client.open('etcdserverpb.Watch', 'Watch', fields);
  watch.send({ create_request: { key } });
  await watch.until(({ length }) => length === 1);
  return watch;
}

test('during an election, new calls that require a leader fail, and open streams continue', async (t) => {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const watch = await watchOf(client, NEEDS_LEADER);
  store.service.loseLeader(1_000);
  const range = (fields: Readonly<Record<string, string>>) =>
    client.ask('etcdserverpb.KV', 'Range', { key, serializable: true }, fields);
  await assert.rejects(range(NEEDS_LEADER), { message: NO_LEADER.join(': ') });
  await assert.rejects(watchOf(client, NEEDS_LEADER), /etcdserver: no leader/);
  await range({ hasleader: 'false' });
  store.service.findLeader();
  await put(store, 'app/key', '1');
  await watch.until((responses) => responses[1]?.events.length === 1);
});

test('when the leader is lost, every stream that requires one ends and releases its watches', async (t) => {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const [strict, patient] = [await watchOf(client, NEEDS_LEADER), await watchOf(client, {})];
  const observe = client.open('v3electionpb.Election', 'Observe', NEEDS_LEADER);
  observe.send({ name: key });
  observe.stream.end();
  const renewals = client.open('etcdserverpb.Lease', 'LeaseKeepAlive', NEEDS_LEADER);
  renewals.send({ ID: 1n });
  await renewals.until(({ length }) => length === 1);
  store.service.loseLeader();
  for (const call of [strict, observe, renewals]) {
    await call.closed;
    assert.deepEqual([call.status?.code, call.status?.message], NO_LEADER);
  }
  assert.equal(store.service.watch.count, 1);
  await put(store, 'app/key', '1');
  await patient.until((responses) => responses[1]?.events.length === 1);
});

test('reads and writes wait less for a leader the longer there has been none', async (t) => {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const [reads, writes] = [t.mock.method(store.service, 'read'), t.mock.method(store.service, 'write')];
  const timeoutsS = async (): Promise<number[]> => {
    await client.ask('etcdserverpb.KV', 'Range', { key });
    await client.ask('etcdserverpb.KV', 'Put', { key });
    const deadlines = [reads, writes].map(({ mock }) => mock.calls.at(-1)?.arguments[1] ?? Infinity);
    return deadlines.map((deadlineMs) => (deadlineMs - nodeClock.monotonicMs()) / 1_000);
  };
  assert.ok((await timeoutsS()).every((seconds) => seconds > 7));
  store.service.loseLeader(1_000);
  assert.ok((await timeoutsS()).every((seconds) => seconds > 1 && seconds <= 7));
  store.service.loseLeader();
  assert.ok((await timeoutsS()).every((seconds) => seconds <= 1));
});

/** Logs in with a password. `expire` lets the login token expire. */
async function loggedIn(t: TestContext) {
  const store = new GuardedStore(nodeClock, { sessionTtlMs: 86_400_000 });
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const { token } = await client.ask('etcdserverpb.Auth', 'Authenticate', {
    name: 'app',
    password: 'pässword',
  });
  const expire = async (): Promise<void> => {
    store.pass(2 * 3_600_000);
    store.catchUp();
    await assert.rejects(client.ask('etcdserverpb.KV', 'Range', { key }, { token }), /invalid auth token/);
  };
  return { store, client, fields: { token }, expire };
}

const revocations: Readonly<Record<string, AccessChange>> = {
  'the password changes': { action: 'set-user', user: 'app', password: passwordHash('other') },
  'the user loses the permission': { action: 'set-user', user: 'app', roles: [] },
  'the user is removed': { action: 'remove-user', user: 'app' },
};

for (const [when, revocation] of Object.entries(revocations)) {
  test(`a watch outlives its login token, and ends when ${when}`, async (t) => {
    const { store, client, fields, expire } = await loggedIn(t);
    const watch = await watchOf(client, fields);
    await expire();
    await put(store, 'app/key', '1');
    assert.equal((await watch.until(({ length }) => length === 2))[1]?.events.length, 1);
    store.change(revocation);
    await put(store, 'app/key', '2');
    const [, , last] = await watch.until(({ length }) => length === 3);
    assert.deepEqual([last?.canceled, last?.events.length], [true, 0]);
  });
}

test('lease renewals and a wait for a lock outlive their login token', async (t) => {
  const { store, client, fields, expire } = await loggedIn(t);
  const grant = async () =>
    (await client.ask('etcdserverpb.Lease', 'LeaseGrant', { TTL: 86_400 }, fields)).ID;
  const [first, second] = [await grant(), await grant()];
  await client.ask('v3lockpb.Lock', 'Lock', { name: key, lease: first }, fields);
  const waiting = client.ask('v3lockpb.Lock', 'Lock', { name: key, lease: second }, fields);
  const renewals = client.open('etcdserverpb.Lease', 'LeaseKeepAlive', fields);
  renewals.send({ ID: second });
  await renewals.until(({ length }) => length === 1);
  await expire();
  renewals.send({ ID: second });
  assert.equal((await renewals.until(({ length }) => length === 2))[1]?.TTL, 86_400);
  store.service.write([{ op: 'lease-revoke', lease: Number(first) }], Infinity, () => store.catchUp());
  assert.equal(String((await waiting).key), `app/key/${second.toString(16)}`);
});

test('a watch ends with a token that was not issued for a password', async (t) => {
  const { store, client } = await loggedIn(t);
  const { text: token, end } = store.addToken('app', 1_000);
  const watch = await watchOf(client, { token });
  end();
  await put(store, 'app/key', '1');
  assert.equal((await watch.until(({ length }) => length === 2))[1]?.canceled, true);
});
