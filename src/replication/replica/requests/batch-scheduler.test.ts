import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BatchScheduler } from './batch-scheduler.ts';

/** A scheduler with a frozen clock, whose wait times and timers the test controls. */
function setUp() {
  const bench = {
    ...{ sendInMs: Infinity, askInMs: Infinity, isInFlight: false, turns: 0 },
    timers: [] as [number, () => void][],
  };
  const batches = new BatchScheduler({
    router: { sendInMs: () => bench.sendInMs },
    reads: {
      count: 1,
      askInMs: () => bench.askInMs,
      get isInFlight() {
        return bench.isInFlight;
      },
    },
    clock: {
      monotonicMs: () => 0,
      wallMs: () => 0,
      setTimer: (delayMs, callback) => {
        bench.timers.push([delayMs, callback]);
        return { cancel: () => (bench.timers.length = 0) };
      },
      defer: () => undefined,
      nextTurn: (callback) => callback(),
    },
    tickMs: 10,
    schedule: () => bench.turns++,
  });
  return { bench, batches };
}

test('proposals and reads are due only when their wait time is zero', () => {
  const { bench, batches } = setUp();
  assert.deepEqual(batches.due(), { proposals: false, reads: false, nowMs: 0 });
  bench.sendInMs = 0;
  assert.deepEqual(batches.due(), { proposals: true, reads: false, nowMs: 0 });
  bench.askInMs = 0;
  assert.deepEqual(batches.due(), { proposals: true, reads: true, nowMs: 0 });
});

test('a held batch gets a new turn if the previous batch completed during this turn', () => {
  const { bench, batches } = setUp();
  bench.sendInMs = 0.5;
  batches.due();
  bench.sendInMs = 0;
  batches.next();
  assert.equal(bench.turns, 1);
});

test('a batch that is still held at the end of a turn sets one timer', () => {
  const { bench, batches } = setUp();
  bench.askInMs = 0.5;
  batches.due();
  batches.next();
  batches.due();
  batches.next();
  assert.deepEqual([bench.turns, bench.timers.map(([delayMs]) => delayMs)], [0, [0.5]]);
  bench.timers[0]?.[1]();
  assert.equal(bench.turns, 1);
});

test('a batch that is due but has no leader does not cause a busy loop', () => {
  const { bench, batches } = setUp();
  bench.sendInMs = 0;
  batches.due();
  batches.next();
  assert.deepEqual([bench.turns, bench.timers.length], [0, 0]);
});

test('long waits are left to the tick', () => {
  const { bench, batches } = setUp();
  bench.sendInMs = 50;
  batches.due();
  batches.next();
  assert.equal(bench.timers.length, 0);
});

test('a batch without a leader causes no busy loop while another batch is held', () => {
  const { bench, batches } = setUp();
  bench.askInMs = 0;
  bench.sendInMs = 5;
  batches.due();
  batches.next();
  assert.deepEqual([bench.turns, bench.timers.map(([delayMs]) => delayMs)], [0, [5]]);
});

test('a wait below the resolution of the clock is rounded up', () => {
  const { bench, batches } = setUp();
  bench.sendInMs = 1e-14;
  batches.due();
  batches.next();
  assert.deepEqual(
    bench.timers.map(([delayMs]) => delayMs),
    [0.01],
  );
});

test('reads that arrive while others are held schedule no extra turns', () => {
  const { bench, batches } = setUp();
  batches.due();
  bench.isInFlight = true;
  batches.readWaits();
  assert.equal(bench.turns, 1, 'the first held read schedules a turn to set the timer');
  bench.askInMs = 0.5;
  batches.due();
  batches.next();
  for (let i = 0; i < 10; i++) batches.readWaits();
  assert.equal(bench.turns, 1);
  bench.isInFlight = false;
  batches.readWaits();
  assert.equal(bench.turns, 2, 'the previous batch has completed, so the read need not wait for the timer');
});
