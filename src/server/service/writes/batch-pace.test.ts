import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BatchPace } from './batch-pace.ts';

test('a call that arrives while others wait for the batch in flight needs no new pacing decision', () => {
  let nowMs = 0;
  const timers: (() => void)[] = [];
  const clock = {
    monotonicMs: () => nowMs,
    wallMs: () => 0,
    setTimer: (_delayMs: number, callback: () => void) => {
      timers.push(callback);
      return { cancel: () => undefined };
    },
    defer: () => undefined,
    nextTurn: () => undefined,
  };
  const pace = new BatchPace(clock, () => undefined);
  assert.equal(pace.holds(1), false);
  assert.equal(pace.begins({ isInFlight: false, waiting: 1 }), true);
  assert.equal(pace.holds(1), false, 'the first waiting call must set the timer');
  nowMs = 0.2;
  assert.equal(pace.begins({ isInFlight: true, waiting: 1 }), false);
  assert.equal(pace.holds(2), true);
  pace.answered(1, 0, 0);
  assert.equal(pace.holds(2), false, 'the batch has completed');
  pace.begins({ isInFlight: true, waiting: 2 });
  timers.at(-1)?.();
  assert.equal(pace.holds(3), false, 'the timer has fired');
});
