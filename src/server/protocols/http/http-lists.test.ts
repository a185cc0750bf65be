import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { fill, start } from '#test/support/server/protocols/http/http.js';

test('a list includes values and key metadata on request', async (t) => {
  const { ask } = await start(t);
  const read = async (query: string): Promise<unknown> => (await ask('GET', `/v1/keys?${query}`)).json();
  await ask('PUT', '/v1/keys/a', { body: 'grüße' });
  await ask('PUT', '/v1/keys/a?ttl=60', { body: 'hello' });
  await ask('PUT', '/v1/keys/b', { body: Buffer.of(0xff, 0) });
  assert.deepEqual(await read('details=true'), {
    keys: [
      { key: 'a', version: 2, created: 1, changes: 2, bytes: 5, ttl: 60, lease: null },
      { key: 'b', version: 3, created: 3, changes: 1, bytes: 2, ttl: null, lease: null },
    ],
    next: null,
  });
  assert.deepEqual(await read('values=text'), {
    keys: [
      { key: 'a', version: 2, value: 'hello' },
      { key: 'b', version: 3, base64: '/wA=' },
    ],
    next: null,
  });
  assert.deepEqual(await read('values=base64&prefix=a'), {
    keys: [{ key: 'a', version: 2, base64: 'aGVsbG8=' }],
    next: null,
  });
  assert.deepEqual(await read('count=true'), { count: 2 });
  assert.match(JSON.stringify(await read('details=yes')), /details must be true or false, not yes/);
  assert.match(JSON.stringify(await read('values=hex')), /values must be text or base64, not hex/);
});

test('keys that share a prefix up to the delimiter are listed as one folder', async (t) => {
  const { ask, service } = await start(t);
  fill(service, ['a', 'a/1', 'a/2/x', 'b%/1', 'c']);
  const read = async (query: string): Promise<unknown> => (await ask('GET', `/v1/keys?${query}`)).json();
  const row = (key: string, version: number): object => ({ key, version, value: 'v' });
  assert.deepEqual(await read('delimiter=/&values=text'), {
    keys: [row('a', 1), row('c', 5)],
    folders: [{ prefix: 'a%2F' }, { prefix: 'b%25%2F' }],
    next: null,
  });
  assert.deepEqual(await read('delimiter=/&prefix=a%2F&limit=1&values=text'), {
    keys: [row('a%2F1', 2)],
    folders: [],
    next: 'a%2F2%2Fx',
  });
  assert.equal(service.machine.pinned.count, 0, 'a completed list keeps no version pinned');
});

test('folders can have several separators, be counted, and be listed apart from keys', async (t) => {
  const { ask, service } = await start(t);
  fill(service, ['a', 'a/1:x', 'a/2', 'a/3', 'b:1/x']);
  const read = async (query: string): Promise<unknown> => (await ask('GET', `/v1/keys?${query}`)).json();
  assert.deepEqual(await read('separators=/:&only=folders&countMax=2'), {
    keys: [],
    folders: [
      { prefix: 'a%2F', count: 2 },
      { prefix: 'b%3A', count: 1 },
    ],
    next: null,
  });
  assert.deepEqual(await read('separators=/:&only=keys'), {
    keys: [{ key: 'a', version: 1 }],
    folders: [],
    next: null,
  });
  assert.deepEqual(await read('count=true&countMax=4'), { count: 4 });
  for (const query of [
    'only=keys',
    'countMax=2',
    'separators=/&delimiter=/',
    'separators=a',
    'separators=/&countMax=0',
  ])
    assert.equal((await ask('GET', `/v1/keys?${query}`)).status, 400, query);
});

test('a batch writes memcached flags, and a list returns them with the exact ttl', async (t) => {
  const { ask } = await start(t);
  const body = JSON.stringify({
    operations: [{ op: 'put', key: 'k', value: 'v', flags: 2 ** 32 - 1, ttl: '1500ms' }],
  });
  await ask('POST', '/v1/batch', { body, headers: { 'Content-Type': 'application/json' } });
  assert.deepEqual(await (await ask('GET', '/v1/keys?exact=true')).json(), {
    keys: [{ key: 'k', version: 1, flags: 2 ** 32 - 1, ttlMs: 1_500 }],
    version: 1,
    isPartial: false,
    next: null,
  });
});

test('count and delete cover exactly the keys with the prefix', async (t) => {
  const { ask, service } = await start(t);
  const keys = Array.from({ length: 2_300 }, (_, i) => `log/${i}`);
  fill(service, ['lof', ...keys, 'log0']);
  const answer = async (method: string, query: string): Promise<unknown> =>
    (await ask(method, `/v1/keys${query}`)).json();
  assert.deepEqual(await answer('GET', '?prefix=log/&count=true'), { count: 2_300 });
  assert.match(JSON.stringify(await answer('DELETE', '')), /use an empty prefix to delete all keys/);
  assert.deepEqual(await answer('DELETE', '?prefix=log/'), { deleted: 2_300 });
  assert.equal(service.machine.keyCount, 2);
  assert.deepEqual(await answer('DELETE', '?prefix='), { deleted: 2 });
  assert.deepEqual(await answer('DELETE', '?prefix='), { deleted: 0 });
});

test('a count is correct after keys are created, deleted or expired, and leaves no version pinned', async (t) => {
  const { ask, service } = await start(t);
  const count = async (query: string): Promise<unknown> =>
    (await ask('GET', `/v1/keys?count=true&${query}`)).json();
  fill(
    service,
    Array.from({ length: 3_000 }, (_, i) => `log/${i}`),
  );
  assert.deepEqual(await count('prefix=log/'), { count: 3_000 });
  fill(service, ['log/new', 'log/7', 'other']);
  await ask('DELETE', '/v1/keys/log/8');
  await ask('DELETE', '/v1/keys/log/9');
  assert.deepEqual(await count('prefix=log/'), { count: 2_999 });
  assert.deepEqual(await count('prefix=log/&start=log/new'), { count: 1 });
  assert.deepEqual(await count('prefix='), { count: 3_000 });
  // More keys expire than one command removes, so some are still stored.
  const put = { value: Buffer.from('v'), flags: 0, ttlMs: 10, when: 'always' } as const;
  const ops = Array.from({ length: 3_000 }, (_, i) => ({ op: 'set', key: `short/${i}`, ...put }) as const);
  service.write(ops, 0, () => undefined);
  service.finishOne();
  assert.deepEqual(await count('prefix='), { count: 6_000 });
  service.stampMs += 1_000;
  service.expire();
  assert.ok(service.machine.keyCount > 3_000);
  assert.deepEqual(await count('prefix='), { count: 3_000 });
  assert.equal(service.machine.pinned.count, 0);

  // The later removal of the expired keys must not be counted twice.
  fill(
    service,
    Array.from({ length: 2_000 }, (_, i) => `short/lasting/${i}`),
  );
  assert.deepEqual(await count('prefix=short/'), { count: 2_000 });
  while (service.machine.readableCount === null) {
    service.stampMs += 100;
    service.expire();
  }
  assert.deepEqual(await count('prefix=short/'), { count: 2_000 });
});

test('a list includes only readable keys, and deleting a prefix requires write permission on all of it', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { ask } = await start(t, { store });
  const as = (user: string, password: string): RequestInit => ({
    headers: { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` },
  });
  const ada = as('ada', 'secret');
  const app = as('app', 'pässword');
  for (const key of ['app/1', 'app/x/1', 'config/a', 'secrets/a'])
    await ask('PUT', `/v1/keys/${key}`, { ...ada, body: 'v' });
  const folders = await (await ask('GET', '/v1/keys?delimiter=/', app)).json();
  assert.deepEqual(folders, {
    keys: [],
    folders: [{ prefix: 'app%2F' }, { prefix: 'config%2F' }],
    next: null,
  });
  assert.deepEqual(await (await ask('GET', '/v1/keys?count=true', app)).json(), { count: 3 });
  // Neither the counts nor the pages depend on unreadable keys.
  const counted = async (): Promise<unknown> =>
    (await ask('GET', '/v1/keys?separators=/:&countMax=9&limit=2', app)).json();
  const before = await counted();
  for (const key of ['ap:', 'app', 'apq/1', 'd/1'])
    await ask('PUT', `/v1/keys/${key}`, { ...ada, body: 'v' });
  assert.deepEqual(await counted(), before);
  assert.deepEqual(before, {
    keys: [],
    folders: [
      { prefix: 'app%2F', count: 2 },
      { prefix: 'config%2F', count: 1 },
    ],
    next: null,
  });
  for (const prefix of ['', 'a', 'config/', 'secrets/'])
    assert.equal((await ask('DELETE', `/v1/keys?prefix=${prefix}`, app)).status, 403, prefix);
  assert.equal(store.machine.keyCount, 8);
  assert.deepEqual(await (await ask('DELETE', '/v1/keys?prefix=app/x', app)).json(), { deleted: 1 });
});
