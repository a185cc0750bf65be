import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Keyv } from 'keyv';
import { startTestCluster } from '../../verification/testing/index.ts';
import { KeyvKvraft } from './keyv.ts';
import { largeCase } from '#test/support/full.js';

/* The tests with Keyv 6 are in test/third-party/installed. */

const cluster = await startTestCluster({ servers: 1 });
const client = await cluster.client();
after(() => cluster.close());

test('a new store has no namespace property, so Keyv 6 separates namespaces itself', () => {
  assert.equal('namespace' in new KeyvKvraft(client), false);
});

test('Keyv 5 iterates over a namespace', async () => {
  const keyv = new Keyv({ store: new KeyvKvraft(client), namespace: 'users' });
  await new Keyv({ store: new KeyvKvraft(client), namespace: 'others' }).set('c', 3);
  await keyv.set('a', 1);
  await keyv.set('b:b', 2);
  const seen: unknown[] = [];
  for await (const entry of keyv.iterator?.(undefined) ?? []) seen.push(entry);
  assert.deepEqual(seen, [
    ['a', 1],
    ['b:b', 2],
  ]);
});

test('Keyv can write, read and delete more entries than fit in one batch', largeCase, async () => {
  const keyv = new Keyv({ store: new KeyvKvraft(client), namespace: 'many', throwOnErrors: true });
  const keys = Array.from({ length: 5_000 }, (_, i) => `${i}`);
  await keyv.setMany(keys.map((key) => ({ key, value: Number(key) })));
  assert.deepEqual(await keyv.getMany(keys), keys.map(Number));
  assert.equal(await keyv.deleteMany(keys), true);
  assert.deepEqual(new Set(await keyv.hasMany(keys)), new Set([false]));
});

test('a negative TTL deletes the key, and a TTL of 0 means no expiry', async () => {
  const keyv = new Keyv({ store: new KeyvKvraft(client), namespace: 'over', throwOnErrors: true });
  const entries = [-1, -0.1, 0].map((ttl, i) => ({ key: `${i}`, value: 'new', ttl }));
  const keys = entries.map(({ key }) => key);
  // Read the keys directly, because Keyv deletes expired entries when it reads them.
  const left = async (): Promise<(number | null | undefined)[]> =>
    (await client.getMany(keys.map((key) => `keyv:over:${key}`))).map((entry) => entry?.ttl);
  for (const write of [
    async () => Promise.all(entries.map(({ key, value, ttl }) => keyv.set(key, value, ttl))),
    async () => keyv.setMany(entries),
  ]) {
    await keyv.setMany(keys.map((key) => ({ key, value: 'old' })));
    await write();
    assert.deepEqual(await left(), [undefined, undefined, null]);
  }
});

test('deleteMany returns one boolean for Keyv 5, and one per key for Keyv 6', async () => {
  const store = new KeyvKvraft(client);
  for (const [keys, any] of [
    [['a', 'none'], true],
    [['none', 'neither'], false],
  ] as const) {
    await store.set('a', 'x');
    assert.equal(await new Keyv({ store }).deleteMany([...keys]), false, 'the keys are in another namespace');
    assert.equal(await store.deleteMany([...keys]), any);
  }
  await store.set('a', 'x');
  assert.equal(store.capabilities, undefined, 'Keyv 6 reads this property first');
  assert.deepEqual(await store.deleteMany(['a', 'none']), [true, false]);
});
