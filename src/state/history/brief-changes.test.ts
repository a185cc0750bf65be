import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import type { QuotaLimits } from '../../api/access-change.ts';
import { RELEASE } from '../../common/releases.ts';
import type { HistoryLimits } from './history.ts';

const MIB = 2 ** 20;
const DEFAULTS: HistoryLimits = { bytesMax: 1_024 * MIB, msMax: 3_600_000, isDefault: true };
const CACHE = { bytes: 64 * MIB, evict: 'allkeys-lru' } as const;
const VALUE = 'v'.repeat(MIB / 2);

class Store extends Redis {
  readonly machine = this.opened.machine;

  constructor(limits = DEFAULTS) {
    super({}, RELEASE, limits);
  }

  quota(prefix: string, limits: QuotaLimits): this {
    this.client.do(this.nowMs, { op: 'access', change: { action: 'set-quota', prefix, ...limits } });
    this.settle();
    return this;
  }

  put(key: string, value = 'v', ttlMs = 0): this {
    assert.equal(this.client.do(this.nowMs, set(key, value, { ttlMs })).status, 'ok');
    return this;
  }

  /** Overwrites a key with 30 MiB. Returns true if the history has then been compacted. */
  churn(key: string, ttlMs = 0): boolean {
    const before = this.machine.oldestVersion;
    for (let count = 0; count < 60; count++) this.put(key, VALUE, ttlMs);
    this.settle();
    return this.machine.oldestVersion > before;
  }
}

test('the history of a cache keeps only its last changes, and that of other keys stays', () => {
  const store = new Store().put('config', 'first').put('config', 'second').quota('redis/', CACHE);
  assert.ok(store.churn('redis/0/page'));
  const kept = store.machine.past.changesOf('redis/0/page', Infinity, 1).length;
  const { bytesInUse } = store.machine.space;
  assert.ok(kept > 0 && bytesInUse > 8 * MIB && bytesInUse <= 16 * MIB, String(bytesInUse));
  assert.equal(Buffer.from(store.machine.get('config', { at: 1 })!.value).toString(), 'first');
  checkSaved(store.opened);
});

test('a change outside the cache keeps the history that they share, also after a restart', () => {
  const store = new Store().quota('redis/0/cache:', CACHE);
  assert.ok(store.churn('redis/0/cache:page'));
  store.put('redis/0/job').machine.save();
  store.machine.load();
  assert.equal(store.churn('redis/0/cache:page'), false);
  store.nowMs += 2 * DEFAULTS.msMax;
  store.put('redis/0/cache:page').settle();
  assert.ok(store.churn('redis/0/cache:page'), 'once that change is too old');
});

test('a volatile policy shortens the history only for keys with a TTL, and a flush of others can be undone', () => {
  const store = new Store().quota('redis/', { ...CACHE, evict: 'volatile-lru' });
  assert.ok(store.churn('redis/0/session', 1e9));
  assert.equal(store.churn('redis/0/job'), false);
  const flushed = new Store().quota('redis/0/cache:', CACHE);
  flushed.client.do(flushed.nowMs, { op: 'flush' });
  assert.equal(flushed.churn('redis/0/cache:page'), false);
});

test('keys that were written before the quota do not keep the history of a cache', () => {
  assert.ok(new Store().put('redis/0/loaded').quota('redis/', CACHE).churn('redis/0/page'));
});

test('a cache of other keys does not take the history of Redis keys with it', () => {
  assert.ok(new Store().quota('cache/', CACHE).churn('cache/page'));
  assert.equal(new Store().quota('cache/', CACHE).put('redis/0/job').churn('cache/page'), false);
});

test('a retention that was set applies to caches, but not to keys without a history', () => {
  const configured = { ...DEFAULTS, isDefault: false };
  assert.equal(new Store(configured).quota('redis/', CACHE).churn('redis/0/page'), false);
  assert.ok(new Store(configured).quota('redis/', { history: false }).churn('redis/0/page'));
  const store = new Store().quota('redis/', CACHE);
  store.client.do(1, { op: 'access', change: { action: 'set-settings', settings: { historyMsMax: 1e8 } } });
  assert.equal(store.churn('redis/0/page'), false);
});

test('a policy without a limit is no cache', () => {
  assert.equal(new Store().quota('redis/', { evict: 'allkeys-lru' }).churn('redis/0/page'), false);
});
