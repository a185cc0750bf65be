import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { start } from '#test/support/server/protocols/http/http.js';

test('a PUT is audited once, and its denial names the write and no batch index', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { ask } = await start(t, { store });
  const headers = { authorization: `Bearer ${store.addToken('app').text}` };
  assert.equal((await ask('PUT', '/v1/keys/app/a', { headers, body: 'x' })).status, 201);
  // The user can read the first key, but not the second.
  for (const key of ['config/a', 'secret/a']) {
    const response = await ask('PUT', `/v1/keys/${key}`, { headers, body: 'x' });
    const { message, index } = (await response.json()) as Record<string, unknown>;
    assert.deepEqual([message, index], [`user "app" is not allowed to write "${key}"`, undefined]);
  }
  assert.deepEqual(store.audited, [
    'app did set app/a',
    'app may not set config/a',
    'app may not set secret/a',
  ]);
});

test('the denial of a user without roles names the key, in the error and in the audit log', async (t) => {
  const store = new GuardedStore(nodeClock);
  store.change({ action: 'set-user', user: 'app', roles: [] });
  const { ask } = await start(t, { store });
  const headers = { authorization: `Bearer ${store.addToken('app').text}` };
  for (const [method, path, right] of [
    ['GET', '/v1/keys/a%2Fb', 'read'],
    ['GET', '/v1/history/a/b', 'read'],
    ['DELETE', '/v1/keys/?key=a/b', 'write'],
  ] as const) {
    const { message } = (await (await ask(method, path, { headers })).json()) as Record<string, unknown>;
    assert.equal(message, `user "app" is not allowed to ${right} "a/b"`);
    assert.deepEqual(store.audited.splice(0), [`app may not ${right} a/b`]);
  }
  assert.equal((await ask('GET', '/v1/keys/%zz', { headers })).status, 403);
});
