import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Stopwatch, type Clock } from './clock.ts';

test('time spent in system sleep counts, and setting the wall clock back does not reduce the elapsed time', () => {
  const time = { monotonicMs: 500, wallMs: 1e12 };
  const clock: Pick<Clock, 'monotonicMs' | 'wallMs'> = {
    monotonicMs: () => time.monotonicMs,
    wallMs: () => time.wallMs,
  };
  const stopwatch = new Stopwatch(clock as Clock);
  assert.equal(stopwatch.elapsedMs, 0);
  time.monotonicMs += 10;
  time.wallMs += 3_000;
  assert.equal(stopwatch.elapsedMs, 3_000);
  time.wallMs = 0;
  assert.equal(stopwatch.elapsedMs, 10);
});
