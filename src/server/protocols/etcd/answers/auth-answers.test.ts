import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../../base/node-clock.ts';
import { GuardedStore, passwordHash } from '#test/support/server/service/access/guarded-store.js';
import { backendOf, bytesOf, openStore, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { authAnswers } from './auth-answers.ts';

const AUTH = 'etcdserverpb.Auth';
const open = (t: TestContext, store: GuardedStore) =>
  serve(t, { [AUTH]: authAnswers(backendOf(store)) }, store);

/** A store with authentication disabled and no users. */
function emptyStore(): GuardedStore {
  const store = openStore();
  for (const user of ['ada', 'app']) store.change({ action: 'remove-user', user });
  store.change({ action: 'remove-role', role: 'app' });
  return store;
}

test('roles grant the same permissions as in etcd, stored as prefixes where possible', async (t) => {
  const store = emptyStore();
  const client = await open(t, store);
  await client.ask(AUTH, 'RoleAdd', { name: 'r' });
  await assert.rejects(client.ask(AUTH, 'RoleAdd', { name: 'r' }), /9: etcdserver: role name already exists/);
  await assert.rejects(client.ask(AUTH, 'RoleAdd', {}), /3: etcdserver: role name is empty/);
  const grant = (permType: 'READ' | 'WRITE' | 'READWRITE', key: string, range_end = '') =>
    client.ask(AUTH, 'RoleGrantPermission', {
      name: 'r',
      perm: { permType, key: bytesOf(key), range_end: bytesOf(range_end) },
    });
  await grant('READ', 'config/', 'config0');
  await grant('READWRITE', 'one');
  await grant('WRITE', 'x/', 'x0');
  await grant('READ', 'z', '\0');
  await grant('READWRITE', 'config/', 'config0');
  assert.deepEqual(store.machine.access.roles.get('r'), {
    ...{ read: [], write: ['config/'], manage: [] },
    ranges: [
      { right: 'both', start: 'one', end: 'one\0' },
      { right: 'write', start: 'x/', end: 'x0' },
      { right: 'read', start: 'z', end: null },
    ],
  });
  const { perm } = await client.ask(AUTH, 'RoleGet', { role: 'r' });
  assert.deepEqual(
    perm.map(({ permType, key, range_end }) => `${permType} ${String(key)} ${String(range_end)}`),
    ['READWRITE config/ config0', 'READWRITE one ', 'WRITE x/ x0', 'READ z \0'],
  );
  await client.ask(AUTH, 'RoleRevokePermission', { role: 'r', key: bytesOf('one') });
  await assert.rejects(
    client.ask(AUTH, 'RoleRevokePermission', { role: 'r', key: bytesOf('one') }),
    /9: etcdserver: permission is not granted to the role/,
  );
  assert.deepEqual((await client.ask(AUTH, 'RoleList', {})).roles, ['r']);
  await client.ask(AUTH, 'RoleDelete', { role: 'r' });
  await assert.rejects(client.ask(AUTH, 'RoleGet', { role: 'r' }), /9: etcdserver: role name not found/);
});

test('the root role can be granted without being created', async (t) => {
  const store = emptyStore();
  const client = await open(t, store);
  await assert.rejects(client.ask(AUTH, 'UserGrantRole', { user: 'x', role: 'root' }), /user name not found/);
  assert.deepEqual((await client.ask(AUTH, 'RoleList', {})).roles, []);
  for (const name of ['root', 'ada']) {
    await client.ask(AUTH, 'UserAdd', { name, options: { no_password: true } });
    await client.ask(AUTH, 'UserGrantRole', { user: name, role: 'root' });
  }
  await assert.rejects(client.ask(AUTH, 'AuthEnable', {}), /9: kvraft: no administrator could log in/);
  assert.equal(store.machine.access.isOn, false);
  await client.ask(AUTH, 'UserChangePassword', { name: 'ada', password: 'secret' });
  await client.ask(AUTH, 'AuthEnable', {});
  assert.ok(store.machine.access.permissionsOf('ada').mayAll('manage'));
});

test('granting and revoking permissions keeps the permission to manage keys', async (t) => {
  const store = emptyStore();
  const client = await open(t, store);
  await client.ask(AUTH, 'RoleAdd', { name: 'root' });
  store.change({ action: 'set-role', role: 'team', grants: { read: [], write: [], manage: ['team/'] } });
  const all = { key: bytesOf('\0'), range_end: bytesOf('\0') };
  for (const [role, prefix] of Object.entries({ root: '', team: 'team/' })) {
    await client.ask(AUTH, 'RoleGrantPermission', { name: role, perm: { permType: 'READ', ...all } });
    assert.deepEqual(store.machine.access.roles.get(role), { read: [''], write: [], manage: [prefix] });
    if (role === 'team')
      assert.deepEqual((await client.ask(AUTH, 'RoleGet', { role })).perm[0], { permType: 'READ', ...all });
    await client.ask(AUTH, 'RoleRevokePermission', { role, ...all });
    assert.deepEqual(store.machine.access.roles.get(role), { read: [], write: [], manage: [prefix] });
  }
});

test('users can be added, given roles and passwords, and deleted', async (t) => {
  const store = emptyStore();
  const client = await open(t, store);
  await client.ask(AUTH, 'RoleAdd', { name: 'r' });
  await client.ask(AUTH, 'UserAdd', { name: 'bob', password: 'secret' });
  await client.ask(AUTH, 'UserAdd', { name: 'bare', password: 'ignored', options: { no_password: true } });
  await assert.rejects(
    client.ask(AUTH, 'UserAdd', { name: 'bob' }),
    /9: etcdserver: user name already exists/,
  );
  await assert.rejects(client.ask(AUTH, 'UserAdd', {}), /3: etcdserver: user name is empty/);
  assert.equal(store.machine.access.users.get('bare')?.password, null);
  const first = store.machine.access.users.get('bob')?.password;
  await client.ask(AUTH, 'UserChangePassword', { name: 'bob', password: 'other' });
  assert.notDeepEqual(store.machine.access.users.get('bob')?.password, first);
  await client.ask(AUTH, 'UserGrantRole', { user: 'bob', role: 'r' });
  await assert.rejects(client.ask(AUTH, 'UserGrantRole', { user: 'bob', role: 'x' }), /role name not found/);
  assert.deepEqual((await client.ask(AUTH, 'UserGet', { name: 'bob' })).roles, ['r']);
  assert.deepEqual((await client.ask(AUTH, 'UserList', {})).users, ['bare', 'bob']);
  await client.ask(AUTH, 'UserRevokeRole', { name: 'bob', role: 'r' });
  await assert.rejects(
    client.ask(AUTH, 'UserRevokeRole', { name: 'bob', role: 'r' }),
    /9: etcdserver: role is not granted to the user/,
  );
  await client.ask(AUTH, 'UserDelete', { name: 'bob' });
  await assert.rejects(client.ask(AUTH, 'UserGet', { name: 'bob' }), /9: etcdserver: user name not found/);
});

test('root enables and disables authentication', async (t) => {
  const store = emptyStore();
  const client = await open(t, store);
  await assert.rejects(client.ask(AUTH, 'AuthEnable', {}), /9: etcdserver: root user does not exist/);
  store.change({ action: 'set-user', user: 'root', roles: [], password: passwordHash('root') });
  await assert.rejects(
    client.ask(AUTH, 'AuthEnable', {}),
    /9: etcdserver: root user does not have root role/,
  );
  await client.ask(AUTH, 'RoleAdd', { name: 'root' });
  await client.ask(AUTH, 'UserGrantRole', { user: 'root', role: 'root' });
  const login = { name: 'root', password: 'root' };
  await assert.rejects(
    client.ask(AUTH, 'Authenticate', login),
    /9: etcdserver: authentication is not enabled/,
  );
  assert.equal((await client.ask(AUTH, 'AuthStatus', {})).enabled, false);
  await client.ask(AUTH, 'AuthEnable', {});
  await assert.rejects(client.ask(AUTH, 'AuthDisable', {}), /^Error: (3|16): etcdserver: /);
  const { token } = await client.ask(AUTH, 'Authenticate', login);
  assert.equal((await client.ask(AUTH, 'AuthStatus', {}, { token })).enabled, true);
  await client.ask(AUTH, 'AuthDisable', {}, { token });
  assert.equal(store.machine.access.isOn, false);
});

test('a lagging server uses a read barrier before it reports that authentication is disabled', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { text: token } = store.addToken('ada');
  const client = await open(t, store);
  const requests = [
    () => client.ask(AUTH, 'Authenticate', { name: 'app', password: 'pässword' }),
    () => client.ask(AUTH, 'UserList', {}, { token }),
  ];
  for (const ask of requests) {
    store.change({ action: 'switch', on: false });
    const readBarrier = store.readBarrier.bind(store);
    store.readBarrier = (deadlineMs, done) => {
      store.readBarrier = readBarrier;
      store.change({ action: 'switch', on: true });
      readBarrier(deadlineMs, done);
    };
    await ask();
    assert.ok(store.machine.access.isOn);
  }
  store.change({ action: 'switch', on: false });
  await client.ask(AUTH, 'UserList', {}, { token: 'of another cluster' });
});

test('a token is valid until the password changes, and repeated logins get the same one', async (t) => {
  const store = new GuardedStore(nodeClock);
  const client = await open(t, store);
  const login = { name: 'app', password: 'pässword' };
  await assert.rejects(
    client.ask(AUTH, 'Authenticate', { ...login, password: 'wrong' }),
    /3: etcdserver: authentication failed, invalid user ID or password/,
  );
  const { token } = await client.ask(AUTH, 'Authenticate', login);
  assert.equal((await client.ask(AUTH, 'Authenticate', login)).token, token);
  assert.deepEqual((await client.ask(AUTH, 'UserGet', { name: 'app' }, { token })).roles, ['app']);
  await assert.rejects(
    client.ask(AUTH, 'UserGet', { name: 'ada' }, { token }),
    /7: etcdserver: permission denied/,
  );
  await assert.rejects(
    client.ask(AUTH, 'UserDelete', { name: 'ada' }, { token }),
    /7: etcdserver: permission/,
  );
  store.change({ action: 'set-user', user: 'app', password: passwordHash('new') });
  await assert.rejects(
    client.ask(AUTH, 'UserGet', { name: 'app' }, { token }),
    /16: etcdserver: invalid auth token/,
  );
  const again = await client.ask(
    AUTH,
    'Authenticate',
    { name: 'app', password: 'new' },
    { token: 'expired' },
  );
  assert.notEqual(again.token, token);
});

async function openGuarded(t: TestContext) {
  const store = new GuardedStore(nodeClock);
  const client = await open(t, store);
  const logIn = async (password: string): Promise<string> =>
    (await client.ask(AUTH, 'Authenticate', { name: 'app', password })).token;
  const use = (token: string) => client.ask(AUTH, 'UserGet', { name: 'app' }, { token });
  return { store, client, logIn, use };
}

test('a login with a token ends when that token is removed or expires, and other logins do not', async (t) => {
  const { store, logIn, use } = await openGuarded(t);
  const byPassword = await logIn('pässword');
  for (const ttlMs of [0, 60_000]) {
    const parent = store.addToken('app', ttlMs);
    const token = await logIn(parent.text);
    await use(token);
    parent.end();
    await assert.rejects(use(token), /invalid auth token/);
    await use(byPassword);
  }
});

test('a login in flight gives no working token when the password changes', async (t) => {
  const { store, logIn, use } = await openGuarded(t);
  const release = store.hold();
  const token = logIn('pässword');
  while (!store.isAsked) await new Promise(setImmediate);
  store.change({ action: 'set-user', user: 'app', password: passwordHash('new') });
  release();
  await assert.rejects(token.then(use), /invalid auth token/);
  await use(await logIn('new'));
});

test('concurrent logins share one token', async (t) => {
  const { logIn } = await openGuarded(t);
  const tokens = await Promise.all(Array.from({ length: 150 }, () => logIn('pässword')));
  assert.equal(new Set(tokens).size, 1);
});

test('a denied request is audited and hashes no password', async (t) => {
  const { store, client, logIn } = await openGuarded(t);
  const token = await logIn('pässword');
  for (const fields of [{}, { token }] as Record<string, string>[]) {
    const denied = /user name is empty|permission denied/;
    await assert.rejects(client.ask(AUTH, 'UserAdd', { name: 'app', password: 'x' }, fields), denied);
    await assert.rejects(
      client.ask(AUTH, 'UserChangePassword', { name: 'ada', password: 'x' }, fields),
      denied,
    );
  }
  assert.equal(store.passwordHashes, 0);
  assert.equal(store.audited.filter((line) => line.includes('may not set-user')).length, 4);
  await client.ask(AUTH, 'UserChangePassword', { name: 'app', password: 'own' }, { token });
  assert.equal(store.passwordHashes, 1);
  await logIn('own');
});
