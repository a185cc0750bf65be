/** Reads through all protocols from a real store, of which nothing counts as being in the page cache. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { openLmdbStore } from '../../storage/store/lmdb-backend.ts';
import { encodeCommand } from '../../state/commands.ts';
import { namespaces } from '../../state/format/namespaces.ts';
import { NO_ORIGIN } from '../../api/redis/request.ts';
import { allProtocols, type AllProtocols } from '#test/support/all-protocols.js';
import { ColdPrefetcher } from '#test/support/storage/store/prefetch.js';
import { at } from '#test/support/storage/store/store.js';
import { set } from '#test/support/state/kv.js';
import { largeCase } from '#test/support/full.js';

async function start(t: TestContext) {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-prefetching-`);
  // Without time, no load times out and no round is cut short, however busy the machine is.
  const prefetcher = new ColdPrefetcher({
    ...nodeClock,
    monotonicMs: () => 0,
    setTimer: () => ({ cancel: () => undefined }),
  });
  const options = { clock: nodeClock, prng: createPrng(1), cacheBytes: 0, checkpointIntervalMs: Infinity };
  const storage = openLmdbStore(directory, options, undefined, prefetcher);
  const protocols = await allProtocols(t, storage);
  t.after(async () => {
    await promisify(storage.close.bind(storage))();
    fs.rmSync(directory, { recursive: true });
  });
  const { machine } = protocols.store;
  const { fetcher } = prefetcher;
  const call = (...args: string[]): Promise<string> => ask(protocols, ...args);
  /** Moves everything to the disk, including what the state machine has cached. */
  const flush = async (): Promise<void> => {
    storage.beforeFreeze = (bytesMax) => machine.save(bytesMax);
    storage.setLogDurable(Infinity);
    storage.advance(at(1));
    await promisify(storage.whenDurable.bind(storage))();
    machine.load();
    prefetcher.blocked.length = 0;
  };
  fetcher.onFetch = () => nodeClock.nextTurn(() => fetcher.finish());
  return { ...protocols, machine, prefetcher, fetcher, call, flush };
}

const ask = (protocols: AllProtocols, ...args: string[]): Promise<string> => {
  protocols.redis.send(args);
  return protocols.redis.next();
};

const POINT_READS: Record<string, (protocols: AllProtocols, name: string, key: string) => Promise<unknown>> =
  {
    get: (protocols, name) => ask(protocols, 'GET', name),
    mget: (protocols, name) => ask(protocols, 'MGET', 'missing', name),
    getrange: (protocols, name) => ask(protocols, 'GETRANGE', name, '0', '-1'),
    text: ({ text }, _name, key) => text(`get ${key}`),
    memcached: ({ memcached }, _name, key) => memcached(`mg ${key} v`),
    http: ({ http }, _name, key) => http('GET', `/v1/keys/${key}`),
    'stale-http': ({ http }, _name, key) => http('GET', `/v1/keys/${key}?consistency=stale`),
    'http-redis': ({ http }, name) =>
      http('POST', '/v1/redis', JSON.stringify({ commands: [['GET', name]] })),
    rpc: ({ rpc }, _name, key) => rpc.send({ type: 'get', keys: [key], stale: false }),
    'stale-rpc': ({ rpc }, _name, key) => rpc.send({ type: 'get', keys: [key], stale: true }),
    etcd: async ({ etcd }, _name, key) =>
      String((await etcd.ask('etcdserverpb.KV', 'Range', { key: Buffer.from(key) })).kvs[0]?.value),
  };

test('point reads of all protocols find small and large values in memory', async (t) => {
  const all = await start(t);
  const cases = Object.entries(POINT_READS).flatMap(([way, read]) =>
    [20, 5_000].map((bytes) => ({ read, name: `${way}-${bytes}`, value: way.padEnd(bytes, '.') })),
  );
  for (const { name, value } of cases) await all.call('SET', name, value);
  await all.flush();
  for (const { read, name, value } of cases) {
    const before = all.prefetcher.fetchCount;
    assert.ok(JSON.stringify(await read(all, name, `redis/0/${name}`)).includes(value), name);
    assert.ok(all.prefetcher.fetchCount > before, name);
    assert.deepEqual(all.prefetcher.blocked, [], name);
  }
});

test(
  'reads of large collections and strings find their pages in memory, and are counted once',
  largeCase,
  async (t) => {
    const { call, flush, machine, prefetcher } = await start(t);
    const numbers = Array.from({ length: 5_000 }, (_, number) => String(number));
    await call('HSET', 'hash', ...numbers.flatMap((number) => [`field-${number}`, number.padEnd(100)]));
    await call('ZADD', 'scores', ...numbers.flatMap((number) => [number, `member-${number}`]));
    await call('SET', 'string', 'x');
    await call('SETRANGE', 'string', '1', 'x'.repeat(200_000));
    await flush();
    const { hits } = machine.redis.keyStatistics;
    assert.match(await call('HGET', 'hash', 'field-1234'), /1234 /);
    assert.match(await call('ZRANK', 'scores', 'member-4321'), /4321/);
    assert.ok((await call('GET', 'string')).includes('x'.repeat(200_001)));
    // A long request reports its progress by looking up a key that never exists.
    const blocked = prefetcher.blocked.filter((read) => !('key' in read) || read.key !== namespaces.redis);
    assert.deepEqual(blocked, []);
    assert.equal(machine.redis.keyStatistics.hits, hits + 3);
  },
);

test('a read that waits for the disk delays only its own connection, which keeps its order', async (t) => {
  const { call, flush, fetcher, redis, text } = await start(t);
  await call('SET', 'cold', 'old');
  await flush();
  await call('SET', 'hot', 'warm');
  const { onFetch } = fetcher;
  const isWaiting = new Promise<void>((resolve) => (fetcher.onFetch = resolve));
  redis.send('GET cold', 'GET hot', 'PING');
  await isWaiting;
  assert.match(await text('get redis/0/hot'), /warm/);
  assert.match(await text('set redis/0/cold 0 3', 'new'), /^OK/);
  fetcher.onFetch = onFetch;
  fetcher.finish();
  for (const expected of [/new/, /warm/, /PONG/]) assert.match(await redis.next(), expected);
});

test('keys that the client is not allowed to read are not fetched', async (t) => {
  const { store, flush, prefetcher, redis, call } = await start(t);
  await flush();
  store.change({ action: 'switch', on: true });
  assert.match(await call('AUTH', 'app', Buffer.from('pässword').toString('latin1')), /OK/);
  redis.send('GET secret', 'HGET secrets field');
  for (let i = 0; i < 2; i++) assert.match(await redis.next(), /NOPERM/);
  assert.equal(prefetcher.fetchCount, 0);
});

test('the keys of an unapplied command are fetched', async (t) => {
  const { machine, fetcher } = await start(t);
  const request = {
    database: 1,
    resp: 2,
    commands: [['mset', 'b', '', 'c', '']],
    origin: NO_ORIGIN,
  } as const;
  const put = { step: 'put', key: 'd', value: new Uint8Array(0), lease: 0, withPrevious: false } as const;
  const transaction = { conditions: [], ifHeld: [put], otherwise: [] };
  const ops = [set('a', ''), { op: 'redis', request }, { op: 'transaction', transaction }] as const;
  machine.prefetch?.startCommand(
    encodeCommand({ command: 'batch', session: 1, number: 1, lowest: 1, atomic: false, ops }),
  );
  machine.prefetch?.startCommand(Uint8Array.of(0xff));
  assert.deepEqual(
    fetcher.pending.map(({ fetch }) => 'key' in fetch && fetch.key),
    ['ka', 'kredis/1/b', 'kredis/1/c', 'kd'],
  );
});
