import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { ClockCheck } from './clock-check.ts';

/** Returns the distinct skews that are reported in a minute. */
function reported(skewAt: (nowMs: number) => number, barrierMs: number, ok = true): (number | null)[] {
  const clock = new ManualClock();
  const startMs = clock.monotonicMs();
  const check = new ClockCheck(clock, {
    get clockSkewMs() {
      return skewAt(clock.monotonicMs() - startMs);
    },
    readBarrier: (_, done) => void clock.setTimer(barrierMs, () => done({ ok })),
  });
  check.start();
  const skews = new Set<number | null>();
  for (let step = 0; step < 600; step++) {
    clock.advance(100);
    skews.add(check.skewMs);
  }
  return [...skews];
}

test('a wrong clock is reported once it is confirmed, until it is corrected', () => {
  assert.deepEqual(
    reported((nowMs) => (nowMs < 10_000 ? 1_500 : 3), 100),
    [null, 1_500, 3],
  );
  assert.deepEqual(
    reported(() => 60_000, 3_000),
    [null, 60_000],
  );
  assert.deepEqual(
    reported(() => -1_500, 3_000),
    [null, -1_500],
  );
});

test('a pause, a slow link or an outdated state is not reported as a wrong clock', () => {
  assert.deepEqual(
    reported((nowMs) => (nowMs < 6_000 ? 4_000 : 3), 100),
    [null, 3],
  );
  assert.deepEqual(
    reported(() => 3_000, 3_000),
    [null],
  );
  assert.deepEqual(
    reported(() => 60_000, 100, false),
    [null],
  );
});
