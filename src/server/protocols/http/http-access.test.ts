import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { start } from '#test/support/server/protocols/http/http.js';

const basic = (user: string, password: string): string =>
  `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
const ADA = basic('ada', 'secret');
const APP = basic('app', 'pässword');

interface Page {
  readonly isOn: boolean;
  readonly version?: number;
  readonly token: string | null;
  readonly users: readonly { readonly name: string; readonly tokens: readonly object[] }[];
  readonly roles: readonly { readonly name: string }[];
  readonly quotas: readonly object[];
  readonly next: string | null;
}

async function open(t: TestContext) {
  const store = new GuardedStore(nodeClock);
  const { ask } = await start(t, { store });
  const send = (body: object, authorization: string | null): Promise<Response> =>
    ask('POST', '/v1/access', {
      headers: { 'content-type': 'application/json', ...(authorization !== null && { authorization }) },
      body: JSON.stringify(body),
    });
  /** Returns the status, followed by the message of an error. */
  const change = async (body: object, authorization: string | null = ADA): Promise<string> => {
    const response = await send(body, authorization);
    const { message = '' } = (await response.json()) as { message?: string };
    return `${response.status} ${message}`.trim();
  };
  const list = async (authorization = ADA, after = ''): Promise<Page> =>
    (await (await ask('GET', `/v1/access?after=${after}`, { headers: { authorization } })).json()) as Page;
  return { store, ask, send, change, list };
}

test('roles and quotas keep the bytes of their prefixes', async (t) => {
  const { store, change, list } = await open(t);
  const ranges = [{ right: 'write', start: 'a', end: null }];
  assert.equal(await change({ op: 'set-role', role: '..', read: ['é/', '%FF'], write: [''], ranges }), '200');
  assert.deepEqual(store.machine.access.roles.get('..')?.read, ['\xc3\xa9/', '\xff']);
  assert.equal(await change({ op: 'set-quota', prefix: 'a %2F', keys: 0, requests: 5 }), '200');
  store.catchUp();
  const { roles, quotas } = await list();
  assert.deepEqual(roles[0], { name: '..', read: ['%C3%A9%2F', '%FF'], write: [''], manage: [], ranges });
  assert.deepEqual(quotas, [
    {
      prefix: 'a%20%2F',
      keys: { used: 0, max: 0 },
      bytes: { used: 0, max: null },
      requests: 5,
      isCounted: true,
    },
  ]);
  const own = await list(APP);
  assert.deepEqual(
    [own.users.map(({ name }) => name), own.roles.map(({ name }) => name), own.quotas],
    [['app'], ['app'], []],
  );
});

test('a token is returned once, works, and stops working when it is revoked', async (t) => {
  const { store, send, change, list } = await open(t);
  const response = await send({ op: 'create-token', user: 'app', ttl: '1h' }, ADA);
  const { id, token } = (await response.json()) as { id: string; token: string };
  const page = await list(`Bearer ${token}`);
  assert.deepEqual(
    [page.token, page.users[0]?.tokens],
    [id, [{ id, ttl: 3_600, isLogin: false, label: null, createdAt: null, lastUsedAt: null }]],
  );
  assert.ok(!JSON.stringify([await list(), store.audited]).includes(token.slice(-43)));
  assert.equal(await change({ op: 'remove-token', id }), '200');
  assert.match(await change({ op: 'disable' }, `Bearer ${token}`), /^401/);
});

test('users can set only their own password, and a denied password is not hashed', async (t) => {
  const { store, change, list } = await open(t);
  for (const denied of [{ user: 'ada' }, { user: 'app', roles: ['admin'] }])
    assert.match(await change({ op: 'set-user', password: 'new', ...denied }, APP), /^403/);
  assert.equal(store.passwordHashes, 0);
  assert.equal(await change({ op: 'set-user', user: 'app', password: 'new' }, APP), '200');
  assert.equal((await list(basic('app', 'new'))).users.length, 1);
  assert.equal(await change({ op: 'set-user', user: 'app', password: null }), '200');
  assert.deepEqual(store.machine.access.users.get('app')?.password, null);
  assert.deepEqual(store.machine.access.users.get('app')?.roles, ['app']);
});

test('a rejected change names its cause and has no effect', async (t) => {
  const { store, change } = await open(t);
  const { version } = store.machine.access;
  for (const [body, expected] of [
    [{ op: 'set-user', user: 'app', when: 'absent' }, /^412 user "app" already exists/],
    [{ op: 'set-user', user: 'bob', when: 'present' }, /^404 unknown user: "bob"$/],
    [{ op: 'set-user', user: 'bob', roles: ['nosuch'] }, /^404 unknown role: nosuch/],
    [{ op: 'set-user', user: 'a:b' }, /^400 invalid user name/],
    [{ op: 'set-user', user: 'bob', password: '' }, /^400 a password must/],
    [{ op: 'set-user', user: 'ada', roles: [] }, /^400 this change would leave no administrator/],
    [{ op: 'remove-user', user: 'ada' }, /^400 this change would leave no administrator/],
    [{ op: 'set-role', role: 'admin' }, /^400 the admin role is built in/],
    [{ op: 'set-role', role: 'long', read: ['x'.repeat(2_000)] }, /^400 too many bytes in a prefix/],
    [{ op: 'remove-role', role: 'nosuch' }, /^404 unknown role/],
    [{ op: 'create-token', user: 'bob' }, /^404 unknown user/],
    [{ op: 'create-token', user: 'app', ttl: 'soon' }, /^400 invalid ttl/],
    [{ op: 'remove-token', id: 'nosuch' }, /^404 unknown token/],
    [{ op: 'remove-token', id: 'A' }, /^400 invalid token ID/],
    [{ op: 'set-quota', prefix: 'a' }, /^400 a quota must set at least one/],
    [{ op: 'set-quota', prefix: 'a', keys: Number.MAX_SAFE_INTEGER }, /^400 body.keys must be/],
    [{ op: 'remove-quota', prefix: 'a' }, /^404 no quota is set/],
  ] as const)
    assert.match(await change(body), expected);
  assert.deepEqual([store.machine.access.version, store.machine.quotas.isEmpty], [version, true]);
});

test('enabling authentication requires the verified credentials of an administrator', async (t) => {
  const { store, change } = await open(t);
  assert.equal(await change({ op: 'disable' }), '200');
  assert.match(await change({ op: 'enable' }, null), /^401 only an administrator/);
  assert.match(await change({ op: 'enable' }, basic('ada', 'wrong')), /^401 wrong user or password/);
  assert.match(await change({ op: 'enable' }, APP), /^403/);
  assert.equal(store.machine.access.isOn, false);
  assert.equal(await change({ op: 'enable' }), '200');
  assert.equal(store.machine.access.isOn, true);
});

test('a long list continues at its cursor', async (t) => {
  const { store, list } = await open(t);
  const read = Array.from({ length: 100 }, (_, at) => `${at}/`.padEnd(1_000, 'x'));
  const names = Array.from({ length: 12 }, (_, at) => `日本 ${10 + at}`);
  for (const role of names)
    store.change({ action: 'set-role', role, grants: { read, write: [], manage: [] } });
  const first = await list();
  const second = await list(ADA, first.next ?? assert.fail('the list has two pages'));
  assert.deepEqual(
    [...first.roles, ...second.roles].map(({ name }) => name),
    ['admin', 'app', ...names],
  );
  assert.deepEqual([second.users.length, second.next], [2, null]);
});

test('with ifVersion, a change of a role or user is refused after any other change', async (t) => {
  const { store, change, list } = await open(t);
  for (const body of [
    { op: 'set-role', role: 'app', read: [''] },
    { op: 'set-user', user: 'app', roles: [] },
    { op: 'remove-role', role: 'app' },
  ]) {
    const { version: stale } = await list();
    store.addToken('ada');
    const { version } = await list();
    assert.match(await change({ ...body, ifVersion: stale }), /^412 /, body.op);
    assert.equal(store.machine.access.version, version);
    assert.equal(await change({ ...body, ifVersion: version }), '200', body.op);
  }
});
