import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Samples } from './samples.ts';

function estimate(samples: Samples<string>, sinceMs: number): { counts: Map<string, number>; kept: number } {
  const counts = new Map<string, number>();
  let kept = 0;
  samples.forEach(sinceMs, (key, weight) => {
    kept++;
    counts.set(key, (counts.get(key) ?? 0) + weight);
  });
  return { counts, kept };
}

test('a periodic load is estimated from few samples, in bounded memory', () => {
  const samples = new Samples<string>();
  const [perSecond, seconds] = [16_384, 90];
  let taken = 0;
  for (let at = 0; at < perSecond * seconds; at++) {
    if (!samples.wants((1_000 * at) / perSecond)) continue;
    taken++;
    samples.add(at % 4 === 1 ? 'hot' : 'other');
  }
  assert.ok(taken < 0.025 * perSecond * seconds, `${taken} samples were taken`);
  assert.ok(estimate(samples, 0).kept < 61 * 64);
  const { counts } = estimate(samples, 30_000);
  const [hot = 0, other = 0] = [counts.get('hot'), counts.get('other')];
  assert.equal(Math.round(hot + other), 60 * perSecond);
  assert.ok(Math.abs(hot / (hot + other) - 0.25) < 0.03, `${hot} of ${hot + other}`);
});

test('a single request after a burst is seen, and the burst ends with its period', () => {
  const samples = new Samples<string>();
  for (let at = 0; at < 100_000; at++) if (samples.wants(0)) samples.add('burst');
  if (samples.wants(5_000)) samples.add('single');
  assert.deepEqual([...estimate(samples, 1_000).counts], [['single', 1]]);
});
