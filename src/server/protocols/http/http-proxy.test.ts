import assert from 'node:assert/strict';
import { test } from 'node:test';
import { start } from '#test/support/server/protocols/http/http.js';

test('a key in the query names the same key as in the path', async (t) => {
  const { ask, service } = await start(t);
  for (const key of ['a//b', 'a/../b', '.', '..', 'a%2Fb', 'a+b&op=c']) {
    const target = `/v1/keys/?key=${encodeURIComponent(key)}`;
    assert.equal((await ask('PUT', `${target}&ttl=60`, { body: '1' })).status, 201, key);
    assert.notEqual(service.get(key), undefined);
    assert.equal((await ask('PATCH', `${target}&op=increment`)).status, 200);
    assert.equal(await (await ask('GET', target)).text(), '2');
    assert.equal((await ask('DELETE', target)).status, 204);
    assert.equal(service.get(key), undefined);
  }
});

test('a request that names no key or two keys is refused', async (t) => {
  const { ask } = await start(t);
  for (const target of [
    '/v1/keys/',
    '/v1/keys/?key=',
    '/v1/keys/a?key=b',
    '/v1/keys/?key=a&key=b',
    '/v1/keys?key=a',
  ])
    assert.equal((await ask('DELETE', target)).status, 400, target);
  assert.equal((await ask('PATCH', '/v1/keys/a?key=b&op=increment')).status, 400);
});

test('behind a proxy that replaces Host, only a script of a known origin can write', async (t) => {
  const { ask } = await start(t);
  const isAllowed = async (headers: Record<string, string>): Promise<boolean> =>
    (await ask('PUT', '/v1/keys/a', { headers, body: 'v' })).status !== 403;
  const script = { 'x-requested-with': 'fetch' };
  for (const origin of ['http://ops.internal:81', 'http://10.0.0.1', 'http://kv-0.example.org']) {
    assert.equal(await isAllowed({ origin, ...script }), true, origin);
    assert.equal(await isAllowed({ origin }), false, 'a form, or a request without a preflight');
    assert.equal(
      await isAllowed({ origin, 'x-requested-with': 'com.example.app' }),
      false,
      'an Android WebView',
    );
    assert.equal(await isAllowed({ origin, ...script, 'sec-fetch-site': 'cross-site' }), false);
    const headers = { origin, 'access-control-request-method': 'PUT' };
    const preflight = await ask('OPTIONS', '/v1/keys/a', { headers });
    assert.deepEqual([preflight.ok, preflight.headers.get('access-control-allow-origin')], [false, null]);
  }
  for (const origin of ['http://rebound.example', 'null'])
    assert.equal(await isAllowed({ origin, ...script }), false, origin);
});
