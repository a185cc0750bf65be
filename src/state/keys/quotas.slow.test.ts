import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type QuotaChange, type QuotaLimits } from '../../api/access-change.ts';
import {
  append,
  checkSaved,
  Client,
  expire,
  open,
  remove,
  set,
  type Opened,
} from '#test/support/state/kv.js';
import type { KvStateMachine } from '../machine/machine.ts';
import type { Op } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';
import { byTier } from '#test/support/full.js';

/** A state machine that counts two keys per batch. */
class Bench {
  opened: Opened = open({ purgedRecordsMax: 2, expiredKeysMax: 1, sessionTtlMs: 1e12 });
  readonly client: Client;
  stampMs = 1;

  constructor() {
    this.client = new Client(this.machine);
    this.settle();
  }

  get machine(): KvStateMachine {
    return this.opened.machine;
  }

  do(...ops: readonly Op[]): OpResult['status'][] {
    return this.client.batch(this.stampMs, ops).map(({ status }) => status);
  }

  atomic(...ops: readonly Op[]): OpResult['status'][] {
    return this.client.batch(this.stampMs, ops, true).map(({ status }) => status);
  }

  quota(prefix: string, limits: QuotaLimits): void {
    assert.deepEqual(this.change({ action: 'set-quota', prefix, ...limits }), ['ok']);
  }

  change(change: QuotaChange): OpResult['status'][] {
    return this.do({ op: 'access', change });
  }

  /** Applies one expire command if any is due. */
  step(): boolean {
    const dueMs = this.machine.nextDeadlineMs() ?? Infinity;
    if (dueMs > 1e11) return false;
    this.stampMs = Math.max(this.stampMs, dueMs);
    expire(this.machine, this.stampMs);
    return true;
  }

  settle(): void {
    while (this.step());
  }

  used(prefix: string): { keys: number; bytes: number } | undefined {
    const quota = [...this.machine.quotas].find((quota) => quota.prefix === prefix);
    return quota === undefined ? undefined : { ...quota.used };
  }

  restart(): void {
    checkSaved(this.opened);
    const hash = this.machine.stateHash();
    this.opened = open({ purgedRecordsMax: 2, expiredKeysMax: 1, sessionTtlMs: 1e12 }, this.opened.storage);
    this.client.machine = this.machine;
    assert.equal(this.machine.stateHash(), hash);
  }
}

test('a full quota rejects new keys and larger values, but allows deletes and smaller values', () => {
  const bench = new Bench();
  bench.quota('a/', { keys: 2, bytes: 20 });
  bench.settle();
  assert.deepEqual(
    bench.do(set('a/1', 'four'), set('a/2', 'four'), set('a/3', ''), set('b', 'x'.repeat(99))),
    [...['ok', 'ok', 'quota-exceeded', 'ok']],
  );
  assert.deepEqual(bench.used('a/'), { keys: 2, bytes: 14 });
  assert.deepEqual(bench.do(set('a/1', 'x'.repeat(11)), set('a/1', 'x'.repeat(10))), [
    'quota-exceeded',
    'ok',
  ]);
  assert.deepEqual(bench.do(append('a/2', 'x'), append('a/2', '')), ['quota-exceeded', 'ok']);
  bench.restart();
  bench.quota('a/', { keys: 0, bytes: 0 });
  assert.deepEqual(bench.do(set('a/1', 'x'.repeat(10)), set('a/1', 'x'), append('a/1', 'x'), remove('a/2')), [
    ...['ok', 'ok', 'quota-exceeded', 'deleted'],
  ]);
  assert.deepEqual(bench.change({ action: 'remove-quota', prefix: 'a/' }), ['ok']);
  assert.deepEqual(bench.change({ action: 'remove-quota', prefix: 'a/' }), ['not-found']);
  assert.deepEqual(bench.do(set('a/2', 'x'.repeat(99))), ['ok']);
  bench.restart();
});

test('quotas on nested prefixes are all enforced', () => {
  const bench = new Bench();
  bench.quota('', { keys: 4 });
  bench.quota('a/', { keys: 3 });
  bench.quota('a/b/', { keys: 1 });
  bench.settle();
  assert.deepEqual(
    bench.do(set('a/b/1', ''), set('a/b/2', ''), set('a/1', ''), set('a/2', ''), set('a/3', '')),
    [...['ok', 'quota-exceeded', 'ok', 'ok', 'quota-exceeded']],
  );
  assert.deepEqual(bench.do(set('c', ''), set('d', '')), ['ok', 'quota-exceeded']);
  assert.deepEqual(bench.used('')?.keys, 4);
});

test('an atomic batch is checked against quotas by its net effect, regardless of operation order', () => {
  const bench = new Bench();
  bench.quota('a/', { keys: 2 });
  bench.settle();
  bench.do(set('a/1', ''), set('a/2', ''));
  assert.deepEqual(bench.atomic(set('a/3', ''), remove('a/1')), ['ok', 'deleted']);
  assert.deepEqual(bench.atomic(set('b', ''), set('a/4', ''), set('a/3', 'x')), [
    ...['not-applied', 'not-applied', 'quota-exceeded'],
  ]);
  assert.deepEqual(bench.used('a/'), { keys: 2, bytes: 6 });
});

test('a flush, a key expiry and a lease expiry all free quota', () => {
  const bench = new Bench();
  bench.quota('a/', { keys: 2 });
  bench.settle();
  const lease = bench.client.do(bench.stampMs, { op: 'lease-grant', ttlMs: 50 }).lease ?? 0;
  bench.do(set('a/1', '', { ttlMs: 30 }), set('a/2', '', { lease }));
  bench.settle();
  assert.deepEqual(bench.used('a/'), { keys: 0, bytes: 0 });
  bench.do(set('a/1', ''), set('a/2', ''), { op: 'flush' });
  assert.deepEqual(bench.do(set('a/2', ''), set('a/3', ''), set('a/4', '')), ['ok', 'ok', 'quota-exceeded']);
  bench.settle();
  assert.deepEqual(bench.used('a/'), { keys: 2, bytes: 6 });
  bench.restart();
});

const keys = ['a/1', 'a/2', 'a/3', 'a/4', 'a/5', 'a/b/1', 'a/b/2', 'c', 'd\xff', ''].filter(Boolean);
const key = fc.constantFrom(...keys);
const value = fc.constantFrom('', 'x', 'four', 'x'.repeat(12));
const op = fc.oneof(
  fc
    .record({ key, value, ttlMs: fc.constantFrom(0, 0, 15) })
    .map(({ key, value, ttlMs }) => set(key, value, { ttlMs })),
  fc.record({ key, value }).map(({ key, value }) => append(key, value)),
  key.map((key) => remove(key)),
  fc.constant({ op: 'flush' } as const),
);
const quota = fc.record({
  prefix: fc.constantFrom('', 'a/', 'a/b/', 'd\xff'),
  keys: fc.option(fc.integer({ min: 0, max: 6 }), { nil: undefined }),
  bytes: fc.option(fc.integer({ min: 0, max: 40 }), { nil: undefined }),
});
const action = fc.oneof(
  { weight: 8, arbitrary: fc.record({ ops: fc.array(op, { maxLength: 4 }), atomic: fc.boolean() }) },
  { weight: 2, arbitrary: quota },
  { weight: 4, arbitrary: fc.constantFrom('step' as const, 'restart' as const) },
);

/** For each prefix, the unlimited quotas that cover the same keys. They are set first, so they always have the whole usage. */
const METERS: Readonly<Record<string, readonly string[]>> = {
  '': ['a', 'c', 'd'],
  'a/': ['a'],
  'a/b/': ['a/b'],
  'd\xff': ['d'],
};

/** Swaps a key that is not counted yet for one that is, in a full quota. */
const SWAP = [
  { ops: [set('a/1', ''), set('a/3', ''), set('a/b/1', '')], atomic: false },
  { prefix: '', keys: 0, bytes: undefined } as const,
  'step' as const,
  { ops: [remove('a/b/1'), set('a/5', '')], atomic: true },
];

test('during incremental counting, every change is counted once and no write exceeds a quota', async () => {
  const property = fc.property(fc.array(action, { maxLength: 60, size: 'max' }), (actions) => {
    const bench = new Bench();
    for (const prefix of new Set(Object.values(METERS).flat())) bench.quota(prefix, {});
    bench.settle();
    for (const action of actions) {
      const before = new Map([...bench.machine.quotas].map((quota) => [quota.prefix, quota]));
      if (action === 'step') bench.step();
      else if (action === 'restart') bench.restart();
      else if ('prefix' in action) bench.change({ action: 'set-quota', ...action });
      else {
        const isAtomic = action.atomic && action.ops.every(({ op }) => op !== 'flush');
        bench.client.batch(bench.stampMs, action.ops, isAtomic);
        for (const { prefix, used, limits } of bench.machine.quotas)
          for (const unit of ['keys', 'bytes'] as const) {
            const counted = (of: string): number => before.get(of)?.used[unit] ?? 0;
            const growthOf = (meter: string): number => (bench.used(meter)?.[unit] ?? 0) - counted(meter);
            const growth = (METERS[prefix] ?? [prefix]).reduce((sum, meter) => sum + growthOf(meter), 0);
            if (before.get(prefix)?.isCounted === true) assert.equal(used[unit], counted(prefix) + growth);
            // An atomic batch can replace a key that is not counted yet with one that is. That raises the count, but not the usage.
            const checked = isAtomic ? counted(prefix) + growth : used[unit];
            assert(checked <= Math.max(counted(prefix), limits[unit] ?? Infinity), `${unit} of '${prefix}'`);
          }
      }
      // Recounts the usage from the storage and compares it.
      checkSaved(bench.opened);
    }
    bench.settle();
    const { entries } = bench.machine.range({ start: '', end: null, limit: 99, bytesMax: 1e9 });
    for (const { prefix, used, isCounted } of bench.machine.quotas) {
      const own = entries.filter(({ key }) => key.startsWith(prefix));
      const bytes = own.reduce((sum, { key, record }) => sum + key.length + record.value.length, 0);
      assert.deepEqual({ isCounted, ...used }, { isCounted: true, keys: own.length, bytes });
    }
  });
  await fc.assert(property, {
    seed: 41,
    examples: [[SWAP]],
    numRuns: byTier(200, 2_000, 5_000),
  });
});
