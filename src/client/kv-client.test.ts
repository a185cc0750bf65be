import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { inspect } from 'node:util';
import { startTestCluster } from '../verification/testing/index.ts';

const cluster = await startTestCluster({ servers: 3 });
const connect = () => cluster.client({ timeout: 60_000 });
const db = await connect();
after(() => cluster.close());

const LONG = { ttl: 600_000 };

/** Crashes the leader while the calls that `start` makes are in flight. */
async function duringFailover<T>(start: () => Promise<T>): Promise<T> {
  const leader = await cluster.leader();
  const result = start();
  await new Promise(setImmediate);
  cluster.crash(leader);
  try {
    return await result;
  } finally {
    cluster.restart(leader);
  }
}

test('exactly one of several tryLock calls runs its function, and the others do not wait', async () => {
  const clients = await Promise.all([connect(), connect(), connect()]);
  let refusals = 0;
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const results = await duringFailover(() =>
    Promise.all(
      clients.map(async (client) => {
        const result = await client.tryLock('lock', LONG, async ({ fence }) => {
          await released;
          await client.put('work', '', { fence });
          return 'done';
        });
        if (!result.acquired && ++refusals === clients.length - 1) release();
        return result;
      }),
    ),
  );
  assert.deepEqual(results.map(({ value }) => value).sort(), ['done', undefined, undefined]);
  assert.deepEqual(await db.tryLock('lock', LONG, () => 7), { acquired: true, value: 7 });
  const nested = await db.lock('lock', LONG, () => db.tryLock('lock', LONG, () => assert.fail('held')));
  assert.deepEqual(nested, { acquired: false });
});

test('tryLock reports errors of its function, and an outage, as errors', async () => {
  await db.put('taken', '');
  const failing = db.tryLock('other lock', LONG, () => db.put('taken', '', { ifAbsent: true }));
  await assert.rejects(failing, { code: 'EXISTS' });
  assert.equal(await db.get('other lock'), null);
  const impatient = await cluster.client({ timeout: 50 });
  for (const server of [0, 1, 2]) cluster.crash(server);
  await assert.rejects(
    impatient.tryLock('other lock', LONG, () => assert.fail('no quorum')),
    { code: 'TIMEOUT' },
  );
  for (const server of [0, 1, 2]) cluster.restart(server);
});

test('a watch on one key reports each of its changes once, and no other key', async () => {
  await using watch = db.watch({ key: 'é', previous: true });
  await watch.started;
  await db.put('é', '1');
  await duringFailover(() => Promise.all(['é/child', 'é', 'é\0', 'e'].map((key) => db.put(key, '2'))));
  await db.deletePrefix('é');
  await db.put('é', 'last');
  const seen: string[] = [];
  for await (const event of watch) {
    seen.push(`${event.type} ${event.key} ${event.type === 'flush' ? '' : event.previous?.string()}`);
    if (event.type === 'put' && event.string() === 'last') break;
  }
  assert.deepEqual(seen, ['put é undefined', 'put é 1', 'delete é 2', 'put é undefined']);
  for (const options of [{ key: 'a', prefix: 'a' }, { key: '' }])
    assert.throws(() => db.watch(options), { code: 'INVALID_ARGUMENT' });
});

test('increments in batches are applied once, and return their values', async () => {
  const batch = () =>
    db.batch([
      { op: 'increment', key: 'count', by: 3, ttl: 600_000 },
      { op: 'append', key: 'log', value: '.' },
      { op: 'increment', key: 'count', by: -1 },
      { op: 'increment', key: 'batches' },
    ]);
  const results = await duringFailover(() => Promise.all(Array.from({ length: 20 }, batch)));
  assert.deepEqual(
    results.map(({ values }) => values).sort((a, b) => Number(a[3]) - Number(b[3])),
    results.map((_, i) => [BigInt(2 * i + 3), null, BigInt(2 * i + 2), BigInt(i + 1)]),
  );
  const step = { op: 'increment', key: 'count' } as const;
  await assert.rejects(db.batch([step, { ...step, key: 'log' }]), { code: 'NOT_A_NUMBER', index: 1 });
  await assert.rejects(db.batch([{ ...step, by: 0.5 }]), { code: 'INVALID_ARGUMENT' });
  const entry = await db.get('count');
  assert.equal(entry?.string(), '40');
  assert.notEqual(entry.ttl, null);
});

test('entries and values print as text, unless they are binary', async () => {
  const { version } = await db.put('text', 'grüß');
  const entry = await db.get('text');
  const { previous } = await db.getset('text', Uint8Array.of(255));
  assert.deepEqual([String(entry), String(previous)], ['grüß', 'grüß']);
  assert.equal(inspect(entry), inspect({ key: 'text', value: 'grüß', version, ttl: null, flags: 0 }));
  assert.match(inspect(previous), /value: 'grüß'/);
  assert.match(inspect(await db.get('text')), /value: Uint8Array\(1\) \[ 255 \]/);
});
