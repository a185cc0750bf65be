import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { RELEASE } from '../../../common/releases.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { start } from '#test/support/server/protocols/http/http.js';

test('the history of a key lists its changes, newest first', async (t) => {
  const { ask, service } = await start(t);
  const read = async (query = ''): Promise<unknown> => (await ask('GET', `/v1/history/a%2F1${query}`)).json();
  assert.deepEqual(await read(), { key: 'a%2F1', changes: [] });
  const url = '/v1/keys/a%2F1';
  await ask('PUT', url, { body: 'one' });
  await ask('PUT', '/v1/keys/other', { body: 'x' });
  service.stampMs += 500;
  await ask('PUT', url, { body: Buffer.of(0xff) });
  await ask('DELETE', url);
  service.stampMs += 1_000;
  const made = { type: 'put', version: 1, ago: 1_500, value: 'one', previous: null };
  const changed = { type: 'put', version: 3, ago: 1_000, base64: '/w==' };
  assert.deepEqual(await read('?values=text'), {
    key: 'a%2F1',
    changes: [
      { type: 'delete', version: 4, ago: 1_000, previous: { version: 3, base64: '/w==' } },
      { ...changed, previous: { version: 1, value: 'one' } },
      made,
    ],
  });
  assert.deepEqual(await read('?before=4&limit=1'), {
    key: 'a%2F1',
    changes: [{ type: 'put', version: 3, ago: 1_000, previous: { version: 1 } }],
    next: 3,
  });
  assert.deepEqual(await read('?before=3&values=text'), { key: 'a%2F1', changes: [made] });
  assert.match(JSON.stringify(await read('?before=x')), /before must be a version, not x/);
});

test('a history response is limited in size, but has at least one change', async (t) => {
  const { ask } = await start(t);
  for (let i = 0; i < 4; i++) await ask('PUT', '/v1/keys/a', { body: Buffer.alloc(600_000, i) });
  const sizes: number[] = [];
  for (let before = '', next: number | undefined = 1; next !== undefined; before = `&before=${next}`) {
    const answer = await (await ask('GET', `/v1/history/a?values=base64${before}`)).json();
    const page = answer as { readonly changes: readonly object[]; readonly next?: number };
    sizes.push(page.changes.length);
    next = page.next;
  }
  assert.deepEqual(sizes, [1, 1, 1, 1]);
});

test('reading the history of a key requires read permission', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { ask } = await start(t, { store });
  const headers = { authorization: `Basic ${Buffer.from('app:pässword').toString('base64')}` };
  assert.equal((await ask('GET', '/v1/history/secrets%2Fa', { headers })).status, 403);
});

test('keys and lists can be read at an earlier version, with their flags and what remains of their TTL', async (t) => {
  const { ask, service } = await start(t);
  const operations = ['a', 'b', 'c'].map((key) => ({ op: 'put', key, value: 'old', flags: 7, ttl: 60 }));
  const headers = { 'content-type': 'application/json' };
  await ask('POST', '/v1/batch', { headers, body: JSON.stringify({ operations }) });
  await ask('DELETE', '/v1/keys/a');
  service.stampMs += 1_500;
  const past = await ask('GET', '/v1/keys/a?at=3');
  assert.deepEqual(
    [await past.text(), past.headers.get('kvraft-flags'), past.headers.get('kvraft-ttl-ms')],
    ['old', '7', '58500'],
  );
  assert.deepEqual(await (await ask('GET', '/v1/keys?at=3&end=b&exact=true')).json(), {
    keys: [{ key: 'a', version: 1, flags: 7, ttlMs: 58_500 }],
    next: null,
    version: 3,
    isPartial: false,
  });
  for (const query of ['at=3&count=true', 'at=3&delimiter=/', 'end=b&delimiter=/', 'at=-1', 'at=99'])
    assert.equal((await ask('GET', `/v1/keys?${query}`)).status, 400, query);
});

test('reading at an earlier version requires read permission', async (t) => {
  const store = new GuardedStore(nodeClock, {}, RELEASE);
  const { ask } = await start(t, { store });
  const as = (login: string) => ({
    authorization: `Basic ${Buffer.from(login).toString('base64')}`,
    'content-type': 'application/json',
  });
  const [admin, app] = [as('ada:secret'), as('app:pässword')];
  for (const key of ['config/a', 'redis/0/secret'])
    await ask('PUT', `/v1/keys/${key}`, { headers: admin, body: 'v' });
  const at = store.machine.get('redis/0/secret')?.version;
  const body = JSON.stringify({ commands: [['GET', 'secret']] });
  const statusesOf = async (headers: typeof app): Promise<number[]> => [
    (await ask('GET', `/v1/keys/config/a?at=${at}`, { headers })).status,
    (await ask('GET', `/v1/keys/redis/0/secret?at=${at}`, { headers })).status,
    (await ask('POST', `/v1/redis?at=${at}`, { headers, body })).status,
  ];
  assert.deepEqual(await statusesOf(admin), [200, 200, 200]);
  assert.deepEqual(await statusesOf(app), [200, 403, 403]);
  const list = await (await ask('GET', `/v1/keys?at=${at}`, { headers: app })).text();
  assert.deepEqual([list.includes('config'), list.includes('secret')], [true, false]);
});
