import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { ApplyHeartbeats } from './apply-heartbeats.ts';

/** Each step takes one millisecond. `sentMs` and `endedMs` record the elapsed times that were reported. */
function open() {
  let nowMs = 0;
  const sentMs: number[] = [];
  const endedMs: number[] = [];
  const heartbeats = new ApplyHeartbeats({
    clock: { ...nodeClock, monotonicMs: () => nowMs },
    intervalMs: 125,
    send: (elapsedMs) => sentMs.push(elapsedMs),
    ended: (elapsedMs) => endedMs.push(elapsedMs),
  });
  const steps = (count: number): void => {
    for (const endMs = nowMs + count; nowMs < endMs; nowMs++) heartbeats.step();
  };
  return { heartbeats, steps, sentMs, endedMs };
}

test('short work sends no heartbeats, and neither do steps outside of it', () => {
  const { heartbeats, steps, sentMs, endedMs } = open();
  for (let i = 0; i < 10; i++) {
    heartbeats.during(() => steps(100));
    steps(1_000);
  }
  assert.deepEqual([sentMs, endedMs], [[], []]);
});

test('long work sends heartbeats for as long as it makes progress, also from a nested call', () => {
  const { heartbeats, steps, sentMs, endedMs } = open();
  heartbeats.during(() => {
    heartbeats.during(() => steps(100));
    steps(59_900);
  });
  assert.deepEqual(
    sentMs,
    Array.from({ length: 468 }, (_, i) => 128 * (i + 1)),
  );
  assert.deepEqual(endedMs, [60_000]);
});

test('work that throws has ended', () => {
  const { heartbeats, steps, sentMs, endedMs } = open();
  assert.throws(() => heartbeats.during(() => (steps(200), assert.fail())));
  steps(1_000);
  assert.deepEqual([sentMs, endedMs], [[128], [200]]);
});

test('large work sends a heartbeat before its first step, also from a nested call', () => {
  const { heartbeats, steps, sentMs, endedMs } = open();
  heartbeats.during(() => assert.deepEqual(sentMs, [0]), true);
  heartbeats.during(() => {
    steps(50);
    heartbeats.during(() => steps(10), true);
  });
  assert.deepEqual(
    [sentMs, endedMs],
    [
      [0, 50],
      [0, 60],
    ],
  );
});
