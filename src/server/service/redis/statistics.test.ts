import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Latencies } from './latencies.ts';
import { RedisStatistics } from './statistics.ts';

test('a percentile is at most a sixteenth too high', () => {
  const latencies = new Latencies();
  for (let ms = 1; ms <= 1_000; ms++) latencies.add(ms);
  for (const percent of [0.1, 50, 99, 100]) {
    const ratio = latencies.percentileUs(percent) / (percent * 10_000);
    assert.ok(ratio >= 1 && ratio <= 17 / 16, `${percent}: ${ratio}`);
  }
});

test('rates cover the time between two samples', () => {
  const statistics = new RedisStatistics({ hits: 0, misses: 0, evicted: 0, expired: 0, expiredFields: 0 });
  statistics.countInput(7);
  statistics.sample(0);
  statistics.countCommand('get', false);
  statistics.countInput(100);
  statistics.sample(2_000);
  assert.deepEqual(statistics.rates, { calls: 0.5, inputBytes: 50, outputBytes: 0 });
});
