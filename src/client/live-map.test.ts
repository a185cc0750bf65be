import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { KvraftError } from '../common/errors.ts';
import { startTestCluster } from '../verification/testing/index.ts';
import type { Client, Entry, LiveChange, LiveMap } from './index.ts';
import { FollowedKeys } from './live-map.ts';

const cluster = await startTestCluster({ servers: 3 });
after(() => cluster.close());
const db = await cluster.client();

const texts = (live: LiveMap): Record<string, string> =>
  Object.fromEntries([...live].map(([key, entry]) => [key, entry.string()]));

/** Records the map's changes. `until` resolves once the map has reached a version. */
function follow(live: LiveMap): { seen: string[]; until: (version: number) => Promise<void> } {
  const seen: string[] = [];
  live.on('change', ({ type, key, entry, former }) => {
    assert.equal(live.get(key), entry ?? undefined);
    seen.push(`${type} ${key}: ${former?.string() ?? '-'} → ${entry?.string() ?? '-'}`);
  });
  const until = async (version: number): Promise<void> => {
    while (live.version < version) await once(live, 'change');
  };
  return { seen, until };
}

test('a live map loads the existing keys and follows every change', async () => {
  await db.put('user:1', 'Ada');
  await db.put('other', 'x');
  await using users = await db.live('user:');
  assert.deepEqual(texts(users), { 'user:1': 'Ada' });
  const { seen, until } = follow(users);
  await db.put('user:1', 'Ada L.');
  await db.put('other', 'y');
  await db.delete('user:1');
  await until((await db.put('user:2', 'Alan')).version);
  assert.deepEqual(seen, ['put user:1: Ada → Ada L.', 'delete user:1: Ada L. → -', 'put user:2: - → Alan']);
  assert.deepEqual([...users.keys()], ['user:2']);
  assert.deepEqual([users.size, users.has('user:1'), users.get('user:2')?.string()], [1, false, 'Alan']);
  const each: unknown[] = [];
  users.forEach((entry, key, map) => each.push(entry.string(), key, map === users));
  assert.deepEqual(each, ['Alan', 'user:2', true]);
});

test('binary keys that decode to the same text stay distinct', async () => {
  const keys = [0xfe, 0xff].map((byte) => Buffer.from([0x62, byte]));
  for (const key of keys) await db.put(key, 'x');
  await using live = await db.live('b');
  assert.equal(live.size, 2);
  for (const key of keys) assert.deepEqual(live.get(key)?.keyBytes, new Uint8Array(key));
});

test('a live map reloads its keys after compaction and survives a leader failure', async () => {
  await db.batch(['a', 'b', 'c'].map((name) => ({ op: 'put', key: `late:${name}`, value: '1' })));
  let outrun = (): void => undefined;
  const gap = new Promise<void>((resolve) => (outrun = resolve));
  let watches = 0;
  const late: Pick<Client, 'range' | 'watch'> = {
    range: (options) => db.range(options),
    watch(options) {
      if (++watches > 1) return db.watch(options);
      const next = async (): Promise<never> => {
        await gap;
        throw new KvraftError('COMPACTED', 'the changes are gone');
      };
      return {
        started: Promise.resolve(1),
        [Symbol.asyncIterator]: () => ({ next }),
        [Symbol.asyncDispose]: () => Promise.resolve(),
      };
    },
  };
  await using live = await FollowedKeys.open(late, 'late:', {});
  const { seen, until } = follow(live);
  await db.put('late:a', '2');
  await db.delete('late:b');
  const { version } = await db.put('late:d', '1');
  outrun();
  await until(version);
  assert.deepEqual(texts(live), { 'late:a': '2', 'late:c': '1', 'late:d': '1' });
  assert.deepEqual(seen, ['delete late:b: 1 → -', 'put late:a: 1 → 2', 'put late:d: - → 1']);
  cluster.crash(await cluster.leader());
  await until((await db.put('late:c', '3')).version);
  assert.equal(live.get('late:c')?.string(), '3');
});

test('a live map emits an error when it fails, but not when it is disposed of, closed or aborted', async () => {
  const lost = new KvraftError('WRONG_CLUSTER', 'another cluster');
  const failing: Pick<Client, 'range' | 'watch'> = {
    range: (options) => db.range(options),
    watch: () => ({
      started: Promise.resolve(1),
      [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(lost) }),
      [Symbol.asyncDispose]: () => Promise.resolve(),
    }),
  };
  const [error] = (await once(await FollowedKeys.open(failing, 'x', {}), 'error').catch((error) => [
    error,
  ])) as [Error];
  assert.equal(error, lost);
  const changes: LiveChange[] = [];
  const stop = new AbortController();
  const client = await cluster.client();
  const ended = [
    await db.live('end'),
    await client.live('end'),
    await db.live('end', { signal: stop.signal }),
  ];
  for (const live of ended) live.on('change', (change) => changes.push(change));
  await ended[0]?.[Symbol.asyncDispose]();
  await client.close();
  stop.abort();
  await using observer = await db.live('end');
  const { until } = follow(observer);
  await until((await db.put('end', 'x')).version);
  assert.deepEqual(changes, []);
});

test('opening a live map times out if the cluster is down', async () => {
  await using own = await startTestCluster({ servers: 1 });
  const client = await own.client();
  own.crash(0);
  await assert.rejects(client.live('x', { timeout: 20 }), { code: 'TIMEOUT' });
});

test('a live map notices a permission change right after it has read its keys', async (t) => {
  await using own = await startTestCluster({ servers: 1 });
  const { access } = await own.client();
  await access.setRole('app', {});
  await access.setUser('ada', { password: 'secret', roles: ['admin'] });
  await access.setUser('app', { password: 'word', roles: ['app'] });
  const admin = await own.client({ user: 'ada', password: 'secret' });
  await admin.access.enable();
  for (const key of ['p/a', 'p/b', 'p/c']) await admin.put(key, 'old');
  const app = await own.client({ user: 'app', password: 'word' });

  /** Returns the map's keys once it has a later change, or the code of its error. */
  async function outcomeOf(before: string[], after: string[]): Promise<unknown> {
    await admin.access.setRole('app', { read: before });
    const range: Client['range'] = (options) => {
      const read = app.range(options);
      async function* entries(): AsyncGenerator<Entry> {
        yield* read;
        await admin.access.setRole('app', { read: after });
      }
      return {
        version: read.version,
        isPartial: false,
        [Symbol.asyncIterator]: entries,
        [Symbol.asyncDispose]: () => read[Symbol.asyncDispose](),
      };
    };
    await using live = await FollowedKeys.open({ range, watch: (options) => app.watch(options) }, 'p/', {});
    const failure = once(live, 'error') as Promise<[KvraftError]>;
    const keysAfterChange = async (): Promise<string[]> => {
      await follow(live).until((await admin.put('p/a', 'new')).version);
      return [...live.keys()].sort();
    };
    return await Promise.race([failure.then(([{ code }]) => code), keysAfterChange()]);
  }

  for (const [name, before, after, expected] of [
    ['more keys', ['p/a'], ['p/a', 'p/b'], ['p/a', 'p/b']],
    ['all keys', ['p/a'], ['p/'], ['p/a', 'p/b', 'p/c']],
    ['fewer keys', ['p/a', 'p/b'], ['p/a'], ['p/a']],
    ['no longer all keys', ['p/'], ['p/a'], 'PERMISSION_DENIED'],
  ] as const)
    await t.test(name, async () => assert.deepEqual(await outcomeOf([...before], [...after]), expected));
});

test('a live map ignores the changes that its first read already includes', async () => {
  const watch: Client['watch'] = (options) => {
    const changes = db.watch(options);
    const started = changes.started.then(async (version) => {
      await db.put('early:a', '1');
      await db.put('early:a', '2');
      return version;
    });
    return {
      started,
      [Symbol.asyncIterator]: () => changes[Symbol.asyncIterator](),
      [Symbol.asyncDispose]: () => changes[Symbol.asyncDispose](),
    };
  };
  await using live = await FollowedKeys.open({ range: (options) => db.range(options), watch }, 'early:', {});
  const { seen, until } = follow(live);
  await until((await db.put('early:a', '3')).version);
  assert.deepEqual(seen, ['put early:a: 2 → 3']);
});
