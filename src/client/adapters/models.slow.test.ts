/** Random calls on each adapter and on its library's in-memory store. docs/libraries.md lists the differences. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { after, test } from 'node:test';
import { MemoryStore, type ClientRateLimitInfo, type Options } from 'express-rate-limit';
import { Keyv } from 'keyv';
import { RateLimiterMemory, RateLimiterRes, type RateLimiterAbstract } from 'rate-limiter-flexible';
import { createStorage, type Driver, type Storage } from 'unstorage';
import { startTestCluster } from '../../verification/testing/index.ts';
import { KvraftRateLimitStore } from './express-rate-limit.ts';
import { KeyvKvraft } from './keyv.ts';
import { controlTime, HOUR_MS, KEYS, picker, play } from '#test/support/client/adapters/model.js';
import { RateLimiterKvraft } from './rate-limiter-flexible.ts';
import { kvraftDriver } from './unstorage.ts';

const cluster = await startTestCluster({ servers: 1 });
const client = await cluster.client({ timeout: 60_000 });
after(() => cluster.close());

const SEEDS = [1, 2];
const STEPS = 120;
const VALUES = ['text', '', 'a\nb', 0, false, null, { list: [1, 'ü'] }];

/** Returns a function that makes a call on both stores and compares the results. */
const comparer =
  <Store>(ours: Store, theirs: Store) =>
  async (call: (store: Store) => unknown): Promise<void> =>
    assert.deepEqual(await call(ours), await call(theirs));

const hoursOf = (ms: number): number => (ms === -1 ? -1 : Math.round(ms / HOUR_MS));

for (const seed of SEEDS) {
  test(`express-rate-limit behaves like MemoryStore, seed ${seed}`, async (t) => {
    const prefix = `express ${seed}:`;
    const advance = controlTime(t, client, prefix);
    const [ours, theirs] = [new KvraftRateLimitStore(client, { prefix }), new MemoryStore()];
    for (const store of [ours, theirs]) store.init({ windowMs: 3 * HOUR_MS } as Options);
    t.after(() => theirs.shutdown());
    const same = comparer<typeof ours | typeof theirs>(ours, theirs);
    const shown = (info?: ClientRateLimitInfo): unknown =>
      info && [info.totalHits, hoursOf(Number(info.resetTime) - Date.now())];
    const increment = (key: string) => same(async (store) => shown(await store.increment(key)));
    const pick = picker(seed);
    const actions = {
      increment,
      'increment twice': (key: string) => increment(key).then(() => increment(key)),
      decrement: (key: string) => same((store) => store.decrement(key)),
      reset: (key: string) =>
        pick([true, true, true, false])
          ? same((store) => store.resetKey(key))
          : same((store) => store.resetAll()),
      async wait() {
        await advance(HOUR_MS);
        // MemoryStore removes expired keys with a timer.
        for (const key of KEYS) if ((await theirs.get(key)) === undefined) await theirs.resetKey(key);
      },
    };
    await play(pick, STEPS, actions, () =>
      same((store) => Promise.all(KEYS.map(async (key) => shown(await store.get(key))))),
    );
  });

  test(`rate-limiter-flexible behaves like RateLimiterMemory, seed ${seed}`, async (t) => {
    const keyPrefix = `flexible ${seed}`;
    const advance = controlTime(t, client, keyPrefix);
    const options = { keyPrefix, points: 3, duration: 3 * 3_600, blockDuration: seed === 1 ? 0 : 5 * 3_600 };
    const theirs = new RateLimiterMemory(options);
    const same = comparer<RateLimiterAbstract>(
      new RateLimiterKvraft({ ...options, storeClient: client }),
      theirs,
    );
    const pick = picker(seed);
    const shown = (result: RateLimiterRes | null, hasFirst = true): unknown =>
      result && [
        ...[result.consumedPoints, result.remainingPoints, hoursOf(result.msBeforeNext)],
        hasFirst && result.isFirstInDuration,
      ];
    const countOf = async (key: string): Promise<number | undefined> =>
      (await theirs.get(key))?.consumedPoints;
    const add = (method: 'consume' | 'penalty') => async (key: string) => {
      const points = pick([undefined, 0.5, 1, 1.5, 2, 4]);
      const custom = pick([{}, {}, { customDuration: 0 }, { customDuration: 3_600 }]);
      // In the library's other stores too, a count of 0 is not distinguished from a new one.
      const hasFirst = (await countOf(key)) !== 0;
      await same((limiter) =>
        limiter[method](key, points, custom).then(
          (result) => shown(result, hasFirst),
          (refusal: unknown) => ({
            refusal: refusal instanceof RateLimiterRes ? shown(refusal, false) : refusal,
          }),
        ),
      );
    };
    const actions = {
      consume: add('consume'),
      penalty: add('penalty'),
      async reward(key: string) {
        // Only RateLimiterMemory counts below 0.
        const points = pick([0.5, 1, 2]);
        if (((await countOf(key)) ?? 0) >= points)
          await same(async (each) => shown(await each.reward(key, points)));
      },
      set(key: string) {
        const [points, seconds] = [pick([0, 1, 2.5, 9]), pick([-1, 0, 3_600])];
        return same(async (limiter) => shown(await limiter.set(key, points, seconds)));
      },
      block(key: string) {
        const seconds = pick([0, 7_200]);
        return same(async (limiter) => shown(await limiter.block(key, seconds)));
      },
      delete: (key: string) => same((limiter) => limiter.delete(key)),
      async wait() {
        await advance(HOUR_MS);
        // RateLimiterMemory removes expired keys with timers.
        for (const key of KEYS) if ((await theirs.get(key))?.msBeforeNext === 0) await theirs.delete(key);
      },
    };
    await play(pick, STEPS, actions, () =>
      same((limiter) => Promise.all(KEYS.map(async (key) => shown(await limiter.get(key))))),
    );
  });

  test(`Keyv behaves as with a Map, seed ${seed}`, async (t) => {
    const prefix = `keyv ${seed}:`;
    const advance = controlTime(t, client, prefix);
    const options = { throwOnErrors: true, namespace: seed === 1 ? 'short' : 'long'.repeat(60) };
    const theirs = new Keyv(options);
    const ours = new Keyv({ ...options, store: new KeyvKvraft(client, { prefix }) });
    const same = comparer(ours, theirs);
    const pick = picker(seed);
    const entryOf = (key: string) => ({
      key,
      value: pick([...VALUES, Buffer.of(0, 255)]),
      // Keyv and the cluster may disagree in the millisecond of the expiry, so `wait` never ends exactly there.
      ttl: pick([0, 0, -1, HOUR_MS / 2, 2.5 * HOUR_MS, Infinity]),
    });
    const actions = {
      set(key: string) {
        const { value, ttl } = entryOf(key);
        return same((keyv) => keyv.set(key, value, ttl));
      },
      setMany() {
        const entries = KEYS.filter(() => pick([true, false])).map(entryOf);
        return same((keyv) => keyv.setMany(entries));
      },
      get: (key: string) => same((keyv) => Promise.all([keyv.get(key), keyv.getRaw(key), keyv.has(key)])),
      getMany: (key: string) =>
        same((keyv) => Promise.all([keyv.getManyRaw([key, 'a', key]), keyv.hasMany([key, 'a', key])])),
      delete: (key: string) => same((keyv) => keyv.delete(key)),
      async deleteMany(key: string) {
        const keys = [key, pick(KEYS)];
        const existed = await theirs.hasMany(keys);
        await theirs.deleteMany(keys);
        assert.equal(await ours.deleteMany(keys), existed.includes(true));
      },
      iterator: () =>
        same(async (keyv) => {
          const entries = new Map<unknown, unknown>();
          for await (const [key, value] of keyv.iterator?.(undefined) ?? []) entries.set(key, value);
          return entries;
        }),
      clear: () => pick([true, false]) && same((keyv) => keyv.clear()),
      wait: () => advance(HOUR_MS),
    };
    await play(pick, STEPS, actions, () => same((keyv) => keyv.getMany(KEYS)));
  });

  test(`unstorage behaves as with the memory driver, seed ${seed}`, async (t) => {
    const driver = kvraftDriver({ client, base: seed === 1 ? 'short' : 'long'.repeat(60) });
    const [ours, theirs] = [createStorage({ driver: driver as Driver }), createStorage()];
    t.after(() => ours.dispose());
    const same = comparer<Storage>(ours, theirs);
    const pick = picker(seed);
    // The driver reports changes asynchronously, so follow the set of keys and compare it at a marker.
    const watched = new Set<string>();
    const markers = new EventEmitter();
    await ours.watch((event, key) => {
      if (key.endsWith('$')) markers.emit(key);
      else if (event === 'update') watched.add(key);
      else watched.delete(key);
    });
    const actions = {
      setItem(key: string) {
        const value = pick([...VALUES, undefined]);
        return same((storage) => storage.setItem(key, value as string));
      },
      setItems() {
        const items = KEYS.filter(() => pick([true, false])).map((key) => ({ key, value: pick(VALUES) }));
        return same((storage) => storage.setItems(items));
      },
      raw: (key: string) =>
        same(async (storage) => {
          await storage.setItemRaw(key, Uint8Array.of(10, 0, 255));
          const bytes: unknown = await storage.getItemRaw(key);
          await storage.removeItem(key);
          return [bytes, await storage.getItemRaw(key)];
        }),
      getItem: (key: string) => same((storage) => Promise.all([storage.getItem(key), storage.hasItem(key)])),
      removeItem(key: string) {
        const removeMeta = pick([true, false]);
        return same((storage) => storage.removeItem(key, { removeMeta }));
      },
      meta(key: string) {
        const color = pick(['red', 'blue', null]);
        return same(async (storage) => {
          const before = await storage.getMeta(key);
          await (color === null ? storage.removeMeta(key) : storage.setMeta(key, { color }));
          return { ...before, version: null };
        });
      },
      getKeys(key: string) {
        const [base, options] = [pick(['', key.split(':')[0]]), pick([{}, { maxDepth: 0 }, { maxDepth: 1 }])];
        return same(async (storage) => (await storage.getKeys(base, options)).sort());
      },
      clear: () => pick([true, false]) && same((storage) => storage.clear()),
      async watch() {
        const marker = `marker${++markerCount}$`;
        await Promise.all([once(markers, marker), ours.setItem(marker, '')]);
        assert.deepEqual(watched, new Set(await theirs.getKeys()));
      },
    };
    let markerCount = 0;
    await play(pick, STEPS, actions, () => same((storage) => storage.getItems(KEYS)));
  });
}

test('rate-limiter-flexible accepts numeric and empty keys without a prefix, and never counts below 0', async () => {
  const limiter = new RateLimiterKvraft({ storeClient: client, keyPrefix: '', points: 3, duration: 600 });
  for (const key of [7, '']) {
    await limiter.set(key, -2, 600);
    assert.equal((await limiter.reward(key, 5)).consumedPoints, 0);
    assert.equal((await limiter.consume(key)).consumedPoints, 1);
  }
});
