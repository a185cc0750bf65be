import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { makeToken } from '../../../common/token.ts';
import { GuardedStore, passwordHash } from '#test/support/server/service/access/guarded-store.js';
import { start } from '#test/support/server/protocols/http/http.js';

const json = { 'content-type': 'application/json' };

async function open(t: TestContext, clusterId?: string) {
  const store = new GuardedStore(nodeClock);
  const { ask } = await start(t, { store, ...(clusterId !== undefined && { clusterId }) });
  const login = (user: string, password: string, headers: object = {}): Promise<Response> =>
    ask('POST', '/v1/login', { headers: { ...json, ...headers }, body: JSON.stringify({ user, password }) });
  const cookieOf = (response: Response): string =>
    (response.headers.get('set-cookie') ?? '').split(';')[0] ?? '';
  const me = async (headers: Record<string, string> = {}): Promise<unknown> =>
    (await ask('GET', '/v1/me', { headers })).json();
  return { store, ask, login, cookieOf, me };
}

test('a login cookie authenticates the user until logout', async (t) => {
  const { store, ask, login, cookieOf, me } = await open(t);
  const nobody = { user: null, asksForUsers: true, manages: false, rights: [] };
  assert.deepEqual(await me(), nobody);
  const answer = await login('app', 'pässword');
  assert.match(
    answer.headers.get('set-cookie') ?? '',
    /^kvraft-a1b2c3d4e5f6=kvraft_web[0-9a-f]{10}of[0-9a-f]{12}_[\w-]{43}; Path=\/; Max-Age=43200; HttpOnly; SameSite=Strict$/,
  );
  const app = {
    user: 'app',
    asksForUsers: true,
    manages: false,
    rights: [
      { prefix: 'app%2F', right: 'write' },
      { prefix: 'config%2F', right: 'read' },
    ],
  };
  assert.deepEqual(await answer.json(), app);
  const cookie = `theme=dark; ${cookieOf(answer)}; a=b`;
  assert.deepEqual(await me({ cookie }), app);
  const put = (headers: Record<string, string>): Promise<Response> =>
    ask('PUT', '/v1/keys/app/1', { headers, body: 'v' });
  assert.equal((await put({ cookie })).status, 201);
  for (const site of ['cross-site', 'same-site'])
    assert.equal(
      (await put({ cookie, 'sec-fetch-site': site })).status,
      403,
      'cross-site requests are rejected',
    );
  const out = await ask('POST', '/v1/logout', { headers: { cookie } });
  assert.deepEqual([out.status, cookieOf(out)], [204, 'kvraft-a1b2c3d4e5f6=']);
  assert.equal(
    (await put({ cookie })).status,
    401,
    'the token is revoked on the server, not only deleted in the browser',
  );
  assert.deepEqual(await me({ cookie }), nobody);
  assert.equal((await ask('POST', '/v1/logout', { headers: { cookie } })).status, 204);
  assert.ok(store.audited.some((line) => line.startsWith('app did add-token app {"token":"web')));
  assert.ok(store.audited.some((line) => line.startsWith('app did remove-token web')));
});

test('clusters on the same host use separate cookies, and cookies with the legacy name still work', async (t) => {
  const one = await open(t, 'aaaaaaaaaaaaaaaa');
  const other = await open(t, 'bbbbbbbbbbbbbbbb');
  const tokenOf = (cookie: string): string => cookie.slice(cookie.indexOf('=') + 1);
  const [ofOne, ofOther, older] = await Promise.all([
    one.login('app', 'pässword').then(one.cookieOf),
    other.login('ada', 'secret').then(other.cookieOf),
    one.login('app', 'pässword').then(one.cookieOf),
  ]);
  // A browser sends all cookies for a host, regardless of the port.
  const cookie = `${ofOther}; ${ofOne}; kvraft=${tokenOf(older)}`;
  const userOf = async ({ me }: typeof one, cookie: string): Promise<unknown> =>
    ((await me({ cookie })) as { readonly user: string | null }).user;
  assert.deepEqual([await userOf(one, cookie), await userOf(other, cookie)], ['app', 'ada']);
  assert.equal(await userOf(one, `kvraft=${tokenOf(older)}`), 'app');

  const left = await other.ask('POST', '/v1/logout', { headers: { cookie } });
  assert.deepEqual(
    left.headers.getSetCookie().map((text) => text.split(';')[0]),
    ['kvraft-bbbbbbbbbbbb='],
    'the cookies of the other cluster are kept',
  );
  assert.deepEqual([await userOf(one, cookie), await userOf(other, cookie)], ['app', null]);

  const out = await one.ask('POST', '/v1/logout', { headers: { cookie } });
  assert.deepEqual(
    out.headers.getSetCookie().map((text) => text.split(';')[0]),
    ['kvraft-aaaaaaaaaaaa=', 'kvraft='],
  );
  assert.equal(await userOf(one, cookie), null);
});

test('a wrong password sets no cookie and does not trigger the password dialog of the browser', async (t) => {
  const { login, cookieOf } = await open(t);
  const refused = await login('app', 'wrong', { 'x-requested-with': 'fetch' });
  assert.deepEqual([refused.status, cookieOf(refused)], [401, '']);
  assert.equal(refused.headers.get('www-authenticate'), 'Bearer realm="kvraft"');
  const foreign = await login('app', 'pässword', { origin: 'http://evil.example' });
  assert.deepEqual([foreign.status, cookieOf(foreign)], [403, '']);
});

test('a login beyond the limit per user revokes the oldest login, but no other tokens', async (t) => {
  const { store, login, cookieOf, me } = await open(t);
  const token = store.addToken('app');
  const cookies: string[] = [];
  for (let i = 0; i < 21; i++) cookies.push(cookieOf(await login('app', 'pässword')));
  const users = await Promise.all(
    [cookies[0], cookies[1], cookies[20]].map(
      async (cookie = '') => ((await me({ cookie })) as { readonly user: string | null }).user,
    ),
  );
  assert.deepEqual(users, [null, 'app', 'app']);
  assert.equal(Object.keys(store.machine.access.users.get('app')?.tokens ?? {}).length, 21);
  assert.equal(((await me({ authorization: `Bearer ${token.text}` })) as { user: string }).user, 'app');
});

test('cross-site requests cannot read or write, even with authentication disabled', async (t) => {
  const { ask } = await start(t);
  const statuses = async (headers: Record<string, string>): Promise<number[]> => {
    const asked = [
      ask('PUT', '/v1/keys/a', { headers, body: 'v' }),
      ask('GET', '/v1/keys', { headers }),
      ask('GET', '/v1/changes', { headers }),
      ask('POST', '/v1/batch', { headers: { ...json, ...headers }, body: '{"operations":[]}' }),
      ask('POST', '/v1/batch', { headers: { ...headers, 'content-type': 'text/plain' }, body: '{}' }),
    ];
    const answers = await Promise.all(asked);
    for (const { body } of answers) await body?.cancel();
    return answers.map(({ status }) => status);
  };
  assert.deepEqual(await statuses({ origin: 'http://evil.example' }), [403, 403, 403, 403, 403]);
  assert.deepEqual(await statuses({ 'sec-fetch-site': 'cross-site' }), [403, 403, 403, 403, 403]);
  assert.deepEqual(await statuses({ 'sec-fetch-site': 'same-origin' }), [201, 200, 200, 200, 415]);
});

/** Each returns a credential of `app` and a function that revokes it. */
const revocations: Record<
  string,
  (store: GuardedStore) => { readonly text: string; readonly end: () => void }
> = {
  'the password changes': (store) => ({
    text: 'pässword',
    end: () => store.change({ action: 'set-user', user: 'app', password: passwordHash('new') }),
  }),
  'the password is removed': (store) => ({
    text: 'pässword',
    end: () => store.change({ action: 'set-user', user: 'app', password: null }),
  }),
  'the user is replaced': (store) => ({
    text: 'pässword',
    end: () =>
      store.change(
        { action: 'remove-user', user: 'app' },
        { action: 'set-user', user: 'app', roles: ['app'], password: passwordHash('new') },
      ),
  }),
  'its token is removed': (store) => store.addToken('app'),
  'its token expires': (store) => store.addToken('app', 60_000),
};

for (const [when, credentialOf] of Object.entries(revocations)) {
  test(`a cookie, a login with that cookie and its stream stop working when ${when}`, async (t) => {
    const { store, ask, login, cookieOf } = await open(t);
    const credential = credentialOf(store);
    const cookie = cookieOf(await login('app', credential.text));
    const renewed = cookieOf(await login('app', cookie.slice(cookie.indexOf('=') + 1)));
    const other = cookieOf(await login('ada', 'secret'));
    const put = async (cookie: string, body = 'before'): Promise<number> =>
      (await ask('PUT', '/v1/keys/app/1', { headers: { cookie }, body })).status;
    assert.deepEqual([await put(cookie), await put(renewed)], [201, 204]);
    const stream = await ask('GET', '/v1/changes?prefix=app/', { headers: { cookie } });
    assert.equal(stream.status, 200);
    credential.end();
    assert.deepEqual([await put(cookie), await put(renewed), await put(other, 'after')], [401, 401, 204]);
    assert.doesNotMatch(await stream.text(), /app%2F1/);
  });

  test(`a login in flight gives no working cookie when ${when}`, async (t) => {
    const { store, ask, login, cookieOf } = await open(t);
    const credential = credentialOf(store);
    const release = store.hold();
    const answer = login('app', credential.text);
    while (!store.isAsked) await new Promise(setImmediate);
    credential.end();
    release();
    const headers = { cookie: cookieOf(await answer) };
    assert.equal((await ask('GET', '/v1/keys/app/1', { headers })).status, 401);
  });
}

test('logging out keeps the token that was used to log in', async (t) => {
  const { store, ask, login, cookieOf } = await open(t);
  const { text } = store.addToken('app');
  await ask('POST', '/v1/logout', { headers: { cookie: cookieOf(await login('app', text)) } });
  assert.equal((await login('app', text)).status, 200);
});

/** Like `open`, for a server whose writes and read barriers wait until `findLeader`. */
async function openWithoutLeader(t: TestContext) {
  const opened = await open(t);
  const { store, me } = opened;
  const barrier = t.mock.method(store, 'readBarrier', () => undefined);
  const release = store.hold();
  store.service.loseLeader();
  return {
    ...opened,
    userOf: async (cookie: string) => ((await me({ cookie })) as { readonly user: string | null }).user,
    tokenIds: () => Object.keys(store.machine.access.users.get('app')?.tokens ?? {}),
    findLeader: () => {
      barrier.mock.restore();
      release();
      store.service.findLeader();
    },
  };
}

test('without a leader, a login allows stale reads within the permissions of its user', async (t) => {
  const { store, ask, login, cookieOf, userOf } = await openWithoutLeader(t);
  const cookie = cookieOf(await login('app', 'pässword'));
  assert.equal(await userOf(cookie), 'app');
  assert.equal((await ask('GET', '/v1/keys/app/1?consistency=stale', { headers: { cookie } })).status, 404);
  const otherSecret = cookie.slice(0, -43) + 'A'.repeat(43);
  assert.equal(await userOf(otherSecret), null);
  assert.equal((await login('app', 'wrong', { cookie: otherSecret })).status, 401);
  assert.ok(store.audited.some((line) => line.startsWith('nobody may not login app')));
  assert.equal((await ask('POST', '/v1/logout', { headers: { cookie } })).status, 204);
  assert.equal(await userOf(cookie), null);
  assert.equal(store.isAsked, false);
});

test('a login in flight succeeds when the leader is lost', async (t) => {
  const { store, login, cookieOf, me } = await open(t);
  store.hold();
  const answer = login('app', 'pässword');
  while (!store.isAsked) await new Promise(setImmediate);
  store.service.loseLeader();
  assert.equal(((await me({ cookie: cookieOf(await answer) })) as { user: string }).user, 'app');
});

test('a login from a time without a leader is replicated once, and can then be revoked', async (t) => {
  const { store, login, cookieOf, userOf, tokenIds, findLeader } = await openWithoutLeader(t);
  const cookie = cookieOf(await login('app', 'pässword'));
  assert.deepEqual([await userOf(cookie), tokenIds()], ['app', []]);
  findLeader();
  assert.deepEqual(await Promise.all([cookie, cookie, cookie].map(userOf)), ['app', 'app', 'app']);
  assert.equal(store.audited.filter((line) => line.startsWith('app did add-token')).length, 1);
  store.change({ action: 'remove-token', token: tokenIds()[0] as string });
  assert.equal(await userOf(cookie), null);
  store.service.loseLeader();
  assert.equal(await userOf(cookie), null);
});

test('without a leader, a login beyond the limit per user ends the oldest', async (t) => {
  const { login, cookieOf, userOf } = await openWithoutLeader(t);
  const cookies = [cookieOf(await login('ada', 'secret'))];
  for (let i = 0; i < 21; i++) cookies.push(cookieOf(await login('app', 'pässword')));
  assert.deepEqual(await Promise.all(cookies.slice(0, 3).map(userOf)), ['ada', null, 'app']);
});

for (const [when, credentialOf] of Object.entries(revocations)) {
  test(`a login from a time without a leader ends when ${when}`, async (t) => {
    const { store, login, cookieOf, userOf, tokenIds, findLeader } = await openWithoutLeader(t);
    const credential = credentialOf(store);
    const cookie = cookieOf(await login('app', credential.text));
    assert.equal(await userOf(cookie), 'app');
    credential.end();
    assert.equal(await userOf(cookie), null);
    findLeader();
    assert.deepEqual([await userOf(cookie), tokenIds()], [null, []]);
  });
}

test('without a leader, Redis reads and the history can be stale, but Redis writes cannot', async (t) => {
  const { ask, login, cookieOf } = await openWithoutLeader(t);
  const headers = { ...json, cookie: cookieOf(await login('ada', 'secret')) };
  const run = async (...command: readonly string[]): Promise<number> =>
    (
      await ask('POST', '/v1/redis?consistency=stale', {
        headers,
        body: JSON.stringify({ commands: [command] }),
      })
    ).status;
  assert.deepEqual([await run('HLEN', 'a'), await run('HSET', 'a', 'b', 'c')], [200, 400]);
  assert.equal((await ask('GET', '/v1/history/a?consistency=stale', { headers })).status, 200);
});

test('a token logs in without a user name, and a login token is not extended', async (t) => {
  const { store, ask, cookieOf, me } = await open(t);
  const send = (body: object): Promise<Response> =>
    ask('POST', '/v1/login', { headers: json, body: JSON.stringify(body) });
  const { text: token, id, hash } = makeToken();
  store.change({ action: 'add-token', user: 'app', token: id, hash, ttlMs: 0 });
  const cookie = cookieOf(await send({ token }));
  assert.equal(((await me({ cookie })) as { user: string }).user, 'app');
  assert.ok(!cookie.includes(token));
  assert.equal(cookieOf(await send({ token: cookie.split('=')[1] })), cookie);
  for (const wrong of [makeToken().text, 'secret', ''])
    assert.equal((await send({ token: wrong })).status, 401);
  for (const body of [{}, { user: 'app' }, { password: token }, { user: 'ada', token }])
    assert.equal((await send(body)).status, 400);
});
