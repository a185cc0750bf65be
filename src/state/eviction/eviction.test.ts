import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, expire, open, run, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { zipf } from '#test/support/zipf.js';
import type { QuotaLimits } from '../../api/access-change.ts';
import { EVICTION_POLICIES } from '../../api/eviction-policies.ts';
import { IMPORT } from '../../api/redis/import.ts';
import { createPrng } from '../../base/prng.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import type { KvOptions } from '../options.ts';
import { largeCase, sample } from '#test/support/full.js';

const CACHE = 'redis/0/c:';

class Cache extends Redis {
  readonly machine = this.opened.machine;

  constructor(limits: QuotaLimits, options: Partial<KvOptions> = {}) {
    super(options);
    this.limit(limits);
    this.settle();
  }

  limit(limits: QuotaLimits, prefix = CACHE): void {
    this.client.do(this.nowMs, { op: 'access', change: { action: 'set-quota', prefix, ...limits } });
  }

  /** Writes like a client of another protocol, without the command that a leader would append. */
  put(name: string | number, ttlMs = 0): string {
    return this.client.do(this.nowMs, set(CACHE + name, 'value', { ttlMs })).status;
  }

  fill(group: string, count: number, ttlMs = 0): void {
    for (let at = 0; at < count; at++) {
      assert.equal(this.put(group + at, ttlMs), 'ok');
      this.settle();
    }
  }

  /** Unlike a read, this is no use of the keys. */
  count(group = ''): number {
    const start = CACHE + group;
    return [...this.machine.records.storedIn({ start, end: `${start}\xff` })].length;
  }

  /** Reads a key, and stores it if it is missing. Returns true for a hit. */
  use(name: string | number): boolean {
    if (this.machine.get(CACHE + name) !== undefined) return true;
    assert.equal(this.put(name, 1e9), 'ok');
    this.settle();
    return false;
  }
}

function exactLruHitRate(draws: readonly number[], size: number): number {
  const cached = new Set<number>();
  let hits = 0;
  for (const key of draws) {
    if (cached.delete(key)) hits++;
    cached.add(key);
    if (cached.size > size) cached.delete(cached.values().next().value!);
  }
  return hits / draws.length;
}

test(
  'the hit rate is close to that of an exact LRU, even if the popular keys are neighbors',
  largeCase,
  () => {
    const draws = Array.from({ length: 12_000 }, zipf(createPrng(1), 6_000));
    const rateOf = (evict: QuotaLimits['evict']): number => {
      const cache = new Cache({ keys: 600, evict });
      return draws.filter((rank) => cache.use(String(rank).padStart(5, '0'))).length / draws.length;
    };
    const exact = exactLruHitRate(draws, 600);
    const [lru, lfu, random] = [rateOf('allkeys-lru'), rateOf('volatile-lfu'), rateOf('allkeys-random')];
    assert(lru > exact - 0.015 && lfu > exact && random < exact - 0.03, String([exact, lru, lfu, random]));
  },
);

test('a new leader does not start with the popular keys at the beginning', () => {
  const cache = new Cache({ keys: 2_000, evict: 'allkeys-lru' });
  cache.fill('cold', 1_700);
  cache.fill('accessed', 300);
  cache.fill('new', 200);
  assert.deepEqual([cache.count('accessed'), cache.count('new')], [300, 200]);
});

for (const evict of ['allkeys-lru', 'volatile-lru'] as const)
  test(`with ${evict}, a new leader of a large cache evicts without a round through its keys`, () => {
    const cache = new Cache({ keys: 9_000, evict });
    const script = "for n = 1, ARGV[2] do redis.call('setex', ARGV[1] .. n, 1000, n) end";
    cache.call('eval', script, 0, 'c:cold', 8_700);
    cache.call('eval', script, 0, 'c:accessed', 400);
    const { storage } = cache.opened;
    const sampleKeys: StateStorage['sampleKeys'] = (range, count) =>
      [...storage.range(range)].flatMap(([key], at) => (at % Math.ceil(9_100 / count) === 0 ? key : []));
    Object.assign(storage, { sampleKeys });
    expire(cache.machine, cache.nowMs);
    assert(cache.count() <= 9_000);
    assert.equal(cache.count('accessed'), 400);
  });

test('eviction scans no keys until the storage has sorted them, one step for each command', (t) => {
  const cache = new Cache({ keys: 2, evict: 'allkeys-lru' });
  for (const name of ['a', 'b', 'c']) cache.put(name);
  let steps = 0;
  const storage = Object.assign(cache.opened.storage, { sortSome: () => ++steps === 3 });
  const { mock } = t.mock.method(storage, 'range');
  const hasScanned = (): boolean => mock.calls.some((call) => call.arguments[0].start.includes(CACHE));
  const scans = [1, 2, 3].map(() => (expire(cache.machine, cache.nowMs), hasScanned()));
  assert.deepEqual([scans, cache.count()], [[false, false, true], 2]);
});

test('the reads of another server count', () => {
  const [leader, follower] = [0, 1].map(() => new Cache({ keys: 400, evict: 'allkeys-lru' })) as [
    Cache,
    Cache,
  ];
  for (const server of [leader, follower]) server.fill('hot', 100);
  for (let round = 0; round < 20; round++) {
    for (let at = 0; at < 100; at++) follower.machine.get(`${CACHE}hot${at}`);
    leader.machine.keyUses.addReads(follower.machine.keyUses.takeReads());
    leader.fill(`cold${round}:`, 50);
  }
  assert.equal(leader.count('hot'), 100);
  assert.equal(follower.machine.keyUses.takeReads().length, 0);
});

for (const kept of [20, 3_000])
  test(`volatile-ttl evicts the keys that expire first, among ${kept} without a TTL`, () => {
    const cache = new Cache({ keys: kept + 200, evict: 'volatile-ttl' });
    cache.fill('kept', kept);
    cache.fill('late', 100, 2e9);
    cache.fill('soon', 600, 1e9);
    assert.deepEqual([cache.count('kept'), cache.count('late')], [kept, 100]);
  });

test('a quota without evictable keys refuses writes, until a key gets a TTL', () => {
  const cache = new Cache({ keys: 3, evict: 'volatile-lru' });
  cache.fill('a', 3);
  assert.equal(cache.put('b', 1e9), 'quota-exceeded');
  assert.equal(cache.call('expire', 'c:a1', 1_000), 1);
  cache.fill('b', 1);
  assert.deepEqual(cache.call('keys', 'c:*'), ['c:a0', 'c:a2', 'c:b0']);
  assert.equal(cache.put('c'), 'quota-exceeded');
});

test('a write that exceeds the whole limit is refused, and evicts nothing', () => {
  const cache = new Cache({ bytes: 1_000, evict: 'allkeys-lru' });
  cache.fill('a', 5);
  assert.equal(cache.send({ commands: [['set', 'c:large', 'x'.repeat(1_000)]] }).status, 'quota-exceeded');
});

test('the keys of a flushed database do not push out those of another', () => {
  const cache = new Cache({ keys: 1e6 }, { purgedRecordsMax: 100 });
  cache.fill('a', 50);
  cache.send({ database: 1, commands: [['eval', "for n = 1, 2000 do redis.call('set', n, n) end", '0']] });
  cache.limit({ keys: 1e6, evict: 'allkeys-lru' }, 'redis/');
  cache.settle();
  cache.send({ database: 1, commands: [['flushdb']] });
  cache.limit({ keys: 50, evict: 'allkeys-lru' }, 'redis/');
  cache.settle();
  assert.equal(cache.count(), 50);
});

test('many keys with a TTL elsewhere do not slow down a volatile policy', (t) => {
  const cache = new Cache({ keys: 110, evict: 'volatile-lru' });
  cache.call('eval', "for n = 1, 10000 do redis.call('setex', n, 1000, n) end", 0);
  cache.fill('kept', 100);
  cache.fill('early', 11, 1e9);
  const apply = t.mock.method(cache.machine, 'apply');
  cache.fill('late', 20, 1e9);
  assert(apply.mock.callCount() <= 2 * 20 + 5, String(apply.mock.callCount()));
});

test('writes wait while eviction is behind, but not for a limit that was lowered', () => {
  const cache = new Cache({ keys: 80, evict: 'allkeys-lru' }, { evictionHeadroom: { keys: 1, bytes: 1 } });
  for (let at = 0; at < 90; at++) assert.equal(cache.put(at), 'ok');
  assert.equal(cache.put('one more'), 'deferred');
  assert.equal(cache.client.batch(cache.nowMs, [set(`${CACHE}x`, '')], true)[0]?.status, 'deferred');
  assert.equal(cache.send({ commands: [['rpush', 'c:list', 'x']] }).status, 'deferred');
  assert.equal(cache.call('set', 'outside', 1), 'OK');
  cache.settle();
  cache.limit({ keys: 16, evict: 'allkeys-lru' });
  assert.deepEqual(
    ['a', 'b', 'c'].map((name) => cache.put(name)),
    ['ok', 'ok', 'deferred'],
  );
  cache.settle();
  assert.equal(cache.count(), 16);
});

test('a command cannot evict what the replicated state protects', () => {
  const cache = new Cache({ keys: 1, evict: 'allkeys-lru' });
  const { lease = 0 } = cache.client.do(cache.nowMs, { op: 'lease-grant', ttlMs: 1e9 });
  const names = ['redis/0/queue', `${CACHE}lock`, `${CACHE}rewritten`, `${CACHE}old`];
  cache.put('old');
  for (const key of names) cache.client.do(cache.nowMs, set(key, '', key.endsWith('lock') ? { lease } : {}));
  const victims = names.map((key) => [key, cache.machine.get(key)!.version] as const);
  const evict = (): unknown => run(cache.machine, { command: 'expire', victims }, cache.nowMs);
  const left = (): string[] => names.filter((key) => cache.machine.get(key) !== undefined);
  cache.put('rewritten');
  cache.limit({ keys: 1 });
  evict();
  assert.deepEqual(left(), names);
  cache.limit({ keys: 1, evict: 'allkeys-lru' });
  cache.settle();
  evict();
  assert.deepEqual(left(), names.slice(0, 2));
  cache.limit({ keys: 100, evict: 'allkeys-lru' });
  const spare = [[`${CACHE}spare`, cache.client.do(cache.nowMs, set(`${CACHE}spare`, '')).version]] as const;
  run(cache.machine, { command: 'expire', victims: spare }, cache.nowMs);
  assert.equal(cache.count('spare'), 1);
});

test('a live import suspends the eviction of its databases', () => {
  const cache = new Cache({ keys: 2, evict: 'allkeys-lru' });
  const inImport = (...commands: string[][]): string => cache.send({ commands, watched: [] }).status;
  inImport([IMPORT.begin, 'token', '0']);
  const statuses = [1, 2, 3].map((n) => inImport([IMPORT.apply, 'token'], ['set', `c:${n}`, '']));
  assert.deepEqual(statuses, ['ok', 'ok', 'quota-exceeded']);
});

test('an eviction is a keyspace event, and frees the pages of a collection', () => {
  const cache = new Cache({ bytes: 50_000, evict: 'allkeys-lru' });
  const { pubsub } = cache.machine.internals.redis;
  const channels: string[] = [];
  pubsub.setEvents('Ee');
  pubsub.onMessage = ({ channel, payload }) => void channels.push(`${channel} ${payload}`);
  cache.call('rpush', 'c:list', ...Array.from({ length: 2_000 }, () => 'x'.repeat(20)));
  cache.call('set', 'c:new', 'x'.repeat(20_000));
  cache.settle();
  assert.deepEqual(channels, ['__keyevent@0__:evicted c:list']);
  assert.equal(cache.pageCount, 0);
  assert.equal(cache.machine.quotas.find(CACHE)?.eviction?.evicted, 1);
});

for (let seed = 1; seed <= sample(6); seed++)
  test(`replicas agree, and only evictable keys disappear, seed ${seed}`, (t) => {
    const prng = createPrng(seed);
    const options = { purgedRecordsMax: 7, evictionHeadroom: { keys: 5, bytes: 200 } };
    const follower = open(options);
    const cache = new Cache({ keys: 1e6 }, options);
    const { machine } = cache;
    machine.save();
    for (const [key, value] of cache.opened.storage.range({ start: '', end: '\xff' }))
      follower.storage.put(key, Buffer.from(value));
    follower.machine.load();
    const apply = machine.apply.bind(machine);
    t.mock.method(machine, 'apply', (...entry: Parameters<typeof apply>) => {
      follower.machine.apply(...entry);
      return apply(...entry);
    });
    const all = { start: 'redis/', end: 'redis0' };
    const records = () =>
      new Map([...machine.records.storedIn(all)].map(([key]) => [key, machine.stored(key)]));
    for (let step = 0; step < 1_500; step++) {
      const key = `${prng.chance(0.8) ? 'c' : 'q'}:${prng.below(150)}`;
      const value = 'x'.repeat(prng.below(60));
      const commands = [
        ...[
          ['set', key, value],
          ['set', key, value, 'ex', '99999'],
          ['rpush', key, value],
          ['append', key, value],
        ],
        ...[
          ['expire', key, '99999'],
          ['persist', key],
          ['del', key],
          ['rename', key, `c:${prng.below(150)}`],
        ],
      ];
      cache.send({ commands: [prng.chance(0.002) ? ['flushdb'] : commands[prng.below(commands.length)]!] });
      if (prng.chance(0.1))
        cache.client.do(cache.nowMs, { op: 'touch', key: `redis/0/${key}`, ttlMs: 1e9 * prng.below(2) });
      if (prng.chance(0.01)) {
        const limit = prng.chance(0.5) ? { keys: prng.below(60) } : { bytes: prng.below(3_000) };
        cache.limit({ ...limit, evict: EVICTION_POLICIES[prng.below(EVICTION_POLICIES.length + 1)] });
      }
      if (prng.chance(0.05)) {
        checkSaved(follower);
        follower.machine.load();
      }
      if (prng.chance(0.7)) continue;
      const [before, policy] = [records(), machine.quotas.find(CACHE)?.limits.evict ?? ''];
      expire(machine, (cache.nowMs += 20));
      for (const [name, record] of before) {
        const isCovered = policy.startsWith('allkeys') || (policy !== '' && record?.expiresAtMs !== 0);
        assert(machine.stored(name) !== undefined || (name.startsWith(CACHE) && isCovered), name);
      }
    }
    cache.settle();
    const { used, limits, eviction } = machine.quotas.find(CACHE)!;
    const fits = used.keys <= (limits.keys ?? Infinity) && used.bytes <= (limits.bytes ?? Infinity);
    assert(fits || (eviction?.evictable.keys ?? 0) === 0);
    assert.equal(follower.machine.stateHash(), machine.stateHash());
    checkSaved(cache.opened);
  });
