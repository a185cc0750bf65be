import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import { createPrng } from '../../base/prng.ts';
import { encodeRecord, rebaseExpiry, timeBase } from '../format/records.ts';
import { ExpiryTotals } from './expiry-totals.ts';

function assertTotals(redis: Redis): void {
  const ttls = (redis.call('keys', '*') as string[])
    .map((key) => redis.call('pttl', key) as number)
    .filter((ttl) => ttl >= 0);
  const averageTtlMs = Math.round(ttls.reduce((sum, ttl) => sum + ttl, 0) / Math.max(1, ttls.length));
  assert.deepEqual(redis.opened.machine.redis.expiriesOf(0, redis.nowMs), {
    expiring: ttls.length,
    averageTtlMs,
  });
}

for (const areSaved of [false, true])
  test(`the totals follow all changes and restarts, in a state that is saved ${areSaved ? 'with' : 'without'} them`, () => {
    const redis = new Redis();
    const { machine } = redis.opened;
    const prng = createPrng(areSaved ? 4 : 3);
    const change = (): void => {
      const [key, other, ms] = [`k${prng.below(20)}`, `k${prng.below(20)}`, 10_000 + prng.below(1e8)];
      const commands = [
        ...[
          `set ${key} v px ${ms}`,
          `set ${key} v pxat ${EPOCH_MS + ms}`,
          `set ${key} v px 5`,
          `set ${key} v`,
        ],
        ...[
          `pexpire ${key} ${ms}`,
          `persist ${key}`,
          `rename ${key} ${other}`,
          `move ${key} 1`,
          `del ${key}`,
        ],
      ];
      redis.call(...commands[prng.below(commands.length)]!.split(' '));
    };
    for (let round = 0; round < 8; round++) {
      for (let count = 0; count < 30; count++) change();
      // Incomplete totals are left out, which gives the bytes of release 3.
      if (!areSaved) machine.internals.redis.expiries.uncountedFrom = '';
      machine.save();
      machine.load();
      assert.equal(machine.redis.countExpiries(0), areSaved);
      while (!machine.redis.countExpiries(1)) change();
      redis.settle();
      assertTotals(redis);
    }
    assert.ok(machine.redis.keyStatistics.expired > 0);
  });

test('the records behind a large flush and an extreme expiry time leave nothing in the totals', () => {
  const redis = new Redis();
  redis.block(Array.from({ length: 1_100 }, (_, at) => `set k${at} v ex 100`));
  redis.call('flushdb');
  redis.call('set', 'k1', 'v', 'px', 77_777);
  for (const key of 'abc') redis.call('set', key, 'v', 'px', 2 ** 52 + 1);
  redis.call('del', 'a', 'b', 'c');
  redis.settle();
  assertTotals(redis);
});

test('the average TTL is right for every time base, also while an import delays the expiry of its keys', () => {
  const offsets = [0, 70_000, EPOCH_MS, 0] as const;
  for (const base of Object.values(timeBase)) {
    const view = { version: 1, flags: 0, expiresAtMs: 5_000, lease: 0, marks: 0, value: Uint8Array.of(1) };
    const record = encodeRecord(view);
    rebaseExpiry(record, base, offsets);
    const totals = new ExpiryTotals(null);
    totals.count(0, 'key', record, 1);
    assert.deepEqual(totals.of(0, 1_000, offsets), { expiring: 1, averageTtlMs: 4_000 }, `base ${base}`);
  }
});
