import assert from 'node:assert/strict';
import { test } from 'node:test';
import { calmMaxMs } from './time-span.ts';

test('latencies count only in intervals without a stall', () => {
  const intervals = [5, 90, 70, 7, 80, 60].map((maxMs, i) => ({ atMs: i * 100, maxMs }));
  const calm = (...stalls: readonly { fromMs: number; toMs: number }[]): number =>
    calmMaxMs(intervals, 1_000, 100, stalls);
  assert.equal(calm(), 90);
  assert.equal(calm({ fromMs: 1_150, toMs: 1_180 }), 80);
  assert.equal(calm({ fromMs: 1_150, toMs: 1_180 }, { fromMs: 1_450, toMs: 1_460 }), 7);
  assert.equal(calm({ fromMs: 900, toMs: 2_000 }), 0);
});
