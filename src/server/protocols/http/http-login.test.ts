import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore, passwordHash } from '#test/support/server/service/access/guarded-store.js';
import { isFromOtherSite } from './http-credentials.ts';
import { RawClient, start } from '#test/support/server/protocols/http/http.js';

const basic = (user: string, password: string): string =>
  `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
const bearer = (token: string): string => `Bearer ${token}`;
const ada = basic('ada', 'secret');
const app = basic('app', 'pässword');

/** Starts a server that requires authentication, and returns helpers that send requests as a user. */
async function open(t: TestContext) {
  const store = new GuardedStore(nodeClock);
  const running = await start(t, { store, connectionsMax: 1_000 });
  const ask = (
    method: string,
    path: string,
    authorization: string | null,
    { headers = {}, ...init }: Omit<RequestInit, 'headers'> & { headers?: Record<string, string> } = {},
  ): Promise<Response> => {
    const shown = authorization === null ? headers : { ...headers, authorization };
    return running.ask(method, path, { ...init, headers: shown });
  };
  const status = async (...call: Parameters<typeof ask>): Promise<number> => {
    const response = await ask(...call);
    await response.arrayBuffer();
    return response.status;
  };
  return { ...running, store, ask, status };
}

test('missing or wrong credentials get 401 with a challenge', async (t) => {
  const { ask, store } = await open(t);
  const unknown = [
    null,
    basic('ada', 'wrong'),
    basic('nobody', 'secret'),
    'Basic !',
    'Digest username="ada"',
    'Basic',
    bearer('kvraft_a'),
  ];
  for (const authorization of unknown) {
    for (const [method, path] of [
      ['PUT', '/v1/keys/app/1'],
      ['GET', '/v1/keys/app/1'],
      ['GET', '/v1/keys'],
      ['GET', '/page'],
    ] as const) {
      const response = await ask(method, path, authorization, method === 'PUT' ? { body: 'x' } : {});
      assert.equal(response.status, 401, `${method} ${path} ${authorization}`);
      assert.equal(
        response.headers.get('www-authenticate'),
        'Basic realm="kvraft", charset="UTF-8", Bearer realm="kvraft"',
      );
      const { code, outcome } = (await response.json()) as Record<string, string>;
      assert.deepEqual([code, outcome], ['UNAUTHENTICATED', 'not-applied']);
    }
    if (authorization !== null) break;
  }
  for (const authorization of unknown) assert.equal((await ask('GET', '/page', authorization)).status, 401);
  assert.equal(store.machine.keyCount, 0);
});

test('an authenticated user can do what their permissions allow, and gets 403 otherwise', async (t) => {
  const { ask, status, store } = await open(t);
  for (const key of ['app/1', 'config/a', 'secrets/a'])
    assert.equal(await status('PUT', `/v1/keys/${key}`, ada, { body: '1' }), 201);
  assert.equal(await (await ask('GET', '/v1/keys/config/a', app)).text(), '1');
  assert.equal(await status('PUT', '/v1/keys/app/1', app, { body: '2' }), 204);
  assert.equal(await status('PATCH', '/v1/keys/app/1?op=increment', app), 200);
  const refused: readonly (readonly [string, string])[] = [
    ['PUT', '/v1/keys/config/a'],
    ['DELETE', '/v1/keys/config/a'],
    ['PATCH', '/v1/keys/config/a?op=increment'],
    ['GET', '/v1/keys/secrets/a'],
    ['HEAD', '/v1/keys/secrets/none'],
    ['GET', '/v1/keys/secrets/a?consistency=stale'],
  ];
  for (const [method, path] of refused)
    assert.equal(
      await status(method, path, app, method === 'PUT' ? { body: '2' } : {}),
      403,
      `${method} ${path}`,
    );
  assert.deepEqual(
    ['app/1', 'config/a', 'secrets/a'].map((key) => store.valueOf(key)),
    ['3', '1', '1'],
  );
  const { keys } = (await (await ask('GET', '/v1/keys', app)).json()) as { keys: { key: string }[] };
  assert.deepEqual(
    keys.map(({ key }) => key),
    ['app%2F1', 'config%2Fa'],
    'a list includes only readable keys',
  );
  store.change({ action: 'set-user', user: 'app', roles: [] });
  assert.deepEqual([await status('GET', '/v1/keys', app), await status('GET', '/page', app)], [403, 200]);
});

test('a token stops working when it is removed or expires, even on open connections', async (t) => {
  const { status, store } = await open(t);
  for (const ttlMs of [0, 5_000]) {
    const token = store.addToken('app', ttlMs);
    const ways = [bearer(token.text), basic('app', token.text)];
    for (const way of ways) assert.equal(await status('GET', '/v1/keys/config/a', way), 404);
    assert.equal(
      await status('GET', '/v1/keys/config/a', basic('ada', token.text)),
      401,
      'the token belongs to another user',
    );
    token.end();
    for (const way of ways) assert.equal(await status('PUT', '/v1/keys/app/1', way, { body: 'x' }), 401);
  }
  assert.equal(store.machine.keyCount, 0);
});

test('each request on a connection is authenticated separately', async (t) => {
  const { listener, store } = await open(t);
  const client = new RawClient(listener.port);
  const put = (authorization: string): string =>
    `PUT /v1/keys/app/1 HTTP/1.1\r\nHost: here\r\nContent-Length: 1\r\n${authorization}\r\nx`;
  client.send(
    put(`Authorization: ${app}\r\n`) +
      put('') +
      put(`authorization: ${app}\r\n`) +
      put(`Authorization: ${basic('app', 'no')}\r\n`),
  );
  await client.expect(/(?: \d{3} [^]*){4}\}\n$/);
  assert.deepEqual(
    [...client.received.matchAll(/HTTP\/1.1 (\d+)/g)].map(([, code]) => code),
    ['201', '401', '204', '401'],
  );
  store.change({ action: 'set-user', user: 'app', password: passwordHash('new') });
  client.received = '';
  client.send(put(`Authorization: ${app}\r\n`));
  await client.expect(/ 401 /);
  client.socket.destroy();
});

test('a permission that is revoked while a write is in flight no longer applies to it', async (t) => {
  const { ask, status, store } = await open(t);
  await status('PUT', '/v1/keys/app/1', app, { body: 'old' });
  const release = store.hold();
  const written = ask('PUT', '/v1/keys/app/1', app, { body: 'new' });
  while (!store.isAsked) await new Promise(setImmediate);
  store.change({ action: 'set-role', role: 'app', grants: { read: ['app/'], write: [], manage: [] } });
  release();
  assert.equal((await written).status, 403);
  assert.equal(store.valueOf('app/1'), 'old');
});

test('a password is verified once, regardless of how many connections present it', async (t) => {
  const { status, store } = await open(t);
  const close = { headers: { Connection: 'close' } };
  const all = await Promise.all(
    Array.from({ length: 200 }, () => status('GET', '/v1/keys/config/a', app, close)),
  );
  assert.deepEqual(new Set(all), new Set([404]));
  for (let i = 0; i < 10; i++) await status('GET', '/v1/keys/config/a', app, close);
  assert.equal(store.passwordChecks, 1);
});

test('wrong credentials are ignored while authentication is disabled', async (t) => {
  const { ask, status, store } = await open(t);
  store.change({ action: 'switch', on: false });
  for (const way of [null, basic('ada', 'wrong'), 'Digest username="ada"', bearer('jwt')])
    assert.equal((await status('PUT', '/v1/keys/a', way, { body: 'x' })) < 300, true);
  assert.equal(store.passwordChecks, 0);
  const release = store.hold();
  const written = ask('PUT', '/v1/keys/a', ada, { body: 'y' });
  while (!store.isAsked) await new Promise(setImmediate);
  store.change({ action: 'switch', on: true });
  release();
  const { status: early, headers } = await written;
  assert.deepEqual(
    [early, headers.get('retry-after')],
    [503, '1'],
    'the client sent valid credentials, so it can retry',
  );
  assert.equal(store.valueOf('a'), 'x');
  assert.equal(await status('PUT', '/v1/keys/a', ada, { body: 'y' }), 204);
});

test('a cross-site request cannot use the password saved in a browser', async (t) => {
  const { listener, store, status } = await open(t);
  const token = bearer(store.addToken('app').text);
  const own = `127.0.0.1:${listener.port}`;
  const answer = async (
    method: string,
    authorization: string,
    ...fields: readonly string[]
  ): Promise<number> => {
    const client = new RawClient(listener.port);
    const head = [
      `${method} /v1/keys/app/1 HTTP/1.1`,
      `Host: ${own}`,
      `Authorization: ${authorization}`,
      ...fields,
    ];
    client.send(`${[...head, 'Content-Length: 0', 'Connection: close'].join('\r\n')}\r\n\r\n`);
    await client.closed;
    return Number(/ (\d+) /.exec(client.received)?.[1]);
  };
  const foreign = [
    ['Sec-Fetch-Site: cross-site'],
    ['Sec-Fetch-Site: same-site', 'Sec-Fetch-Mode: cors'],
    ['Origin: http://evil.example'],
    ['Origin: null'],
    ['Origin: http://127.0.0.1:1'],
  ];
  for (const fields of foreign) {
    assert.equal(await answer('PUT', app, ...fields), 403, fields.join());
    assert.equal(store.valueOf('app/1'), null);
  }
  const fine = [
    [],
    ['Sec-Fetch-Site: same-origin', `Origin: http://${own}`],
    [`Origin: http://${own}`],
    ['Sec-Fetch-Site: none'],
  ];
  for (const fields of fine) assert.equal((await answer('PUT', app, ...fields)) < 300, true, fields.join());
  assert.equal(
    await answer('PUT', token, 'Origin: http://evil.example'),
    204,
    'browsers never add a token automatically',
  );
  assert.equal(
    await answer('GET', app, 'Sec-Fetch-Site: cross-site', 'Sec-Fetch-Mode: navigate'),
    200,
    'a link',
  );
  assert.equal(await answer('GET', app, 'Sec-Fetch-Site: cross-site', 'Sec-Fetch-Mode: no-cors'), 403);
  assert.equal(await status('GET', '/v1/keys/app/1', app), 200);
  const sender = { method: 'PUT', headers: { origin: 'https://KV.example' }, host: 'kv.example' };
  assert.equal(isFromOtherSite(sender), false);
});
