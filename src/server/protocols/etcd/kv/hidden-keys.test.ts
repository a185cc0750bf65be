import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IMPORT_LEASE, LOAD_PREFIX } from '../../../../api/export/own-keys.ts';
import { etcdAnswers } from '../etcd-answers.ts';
import { backendOf, bytesOf, openStore, put, serve } from '#test/support/server/protocols/etcd/etcd.js';

const KV = 'etcdserverpb.KV';
const ALL = { key: bytesOf('\0'), range_end: bytesOf('\0') };
const NOTES = [`${LOAD_PREFIX}a`, `${LOAD_PREFIX}b`];

// The service caches the counts of large ranges only.
for (const size of [3, 1_100]) {
  test(`the pages and counts of a range of ${2 * size} keys omit the progress records`, async (t) => {
    const store = openStore();
    const client = await serve(t, etcdAnswers(backendOf(store)), store);
    const visible = ['!', 'k'].flatMap((first) => Array.from({ length: size }, (_, i) => first + i)).sort();
    await Promise.all([...visible, ...NOTES].map((key) => put(store, key, '')));
    for (const limit of [size - 1, size, size + 1, 0]) {
      const seen: string[] = [];
      for (let key = ALL.key; seen.length < visible.length; key = bytesOf(`${seen.at(-1)}\0`)) {
        const { kvs, count, more } = await client.ask(KV, 'Range', { ...ALL, key, limit });
        const left = visible.length - seen.length;
        assert.deepEqual([count, kvs.length, more], [left, Math.min(limit || left, left), left > kvs.length]);
        seen.push(...kvs.map(({ key }) => String(key)));
      }
      assert.deepEqual(seen, visible);
      await put(store, `${LOAD_PREFIX}${limit}`, '');
      assert.equal((await client.ask(KV, 'Range', { ...ALL, count_only: true })).count, visible.length);
    }
    const own = await client.ask(KV, 'Range', { key: bytesOf(NOTES[0]!), range_end: bytesOf('/') });
    assert.deepEqual(
      own.kvs.map(({ key }) => String(key)),
      NOTES,
    );
  });
}

test('watches and the list of leases omit the progress records', async (t) => {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const watch = client.open('etcdserverpb.Watch', 'Watch');
  watch.send({ create_request: ALL });
  await watch.until((responses) => responses.length === 1);
  await client.ask('etcdserverpb.Lease', 'LeaseGrant', { ID: IMPORT_LEASE, TTL: 60 });
  await client.ask(KV, 'Put', { key: bytesOf(NOTES[0]!), lease: IMPORT_LEASE });
  await client.ask(KV, 'Put', { key: bytesOf('k') });
  const [, next] = await watch.until((responses) => responses.length > 1);
  assert.deepEqual(
    next?.events.map(({ kv }) => String(kv?.key)),
    ['k'],
  );
  assert.deepEqual((await client.ask('etcdserverpb.Lease', 'LeaseLeases', {})).leases, []);
});
