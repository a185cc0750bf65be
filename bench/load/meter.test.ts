import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Meter } from './meter.ts';

test('only replies that arrive while the meter runs are counted', () => {
  const meter = new Meter([], 0);
  meter.replied(5, 4, true);
  meter.start(10);
  meter.replied(12, 9, true);
  meter.replied(13, 12, true);
  meter.stop(20);
  meter.replied(21, 20, true);
  const { replies, repliesPerSecond, latency, intervals, kill } = meter.result();
  assert.deepEqual(
    { replies, repliesPerSecond, maxMs: latency.maxMs },
    { replies: 2, repliesPerSecond: 200, maxMs: 3 },
  );
  assert.deepEqual(intervals, []);
  assert.equal(kill, null);
});

test('a time series includes intervals without replies', () => {
  const meter = new Meter([], 10);
  meter.start(100);
  for (const [now, since] of [
    [101, 100],
    [109, 107],
    [145, 105],
  ] as const) {
    meter.replied(now, since, true);
  }
  meter.stop(160);
  const { intervals } = meter.result();
  assert.deepEqual(
    intervals.map(({ atMs, replies, maxMs }) => [atMs, replies, maxMs]),
    [
      [0, 2, 2],
      [10, 0, 0],
      [20, 0, 0],
      [30, 0, 0],
      [40, 1, 40],
      [50, 0, 0],
    ],
  );
});

test('after a kill, only a reply to a later request ends the outage', () => {
  const meter = new Meter([], 0);
  meter.start(0);
  meter.killed(50);
  meter.replied(51, 49, true);
  meter.replied(250, 60, true);
  meter.replied(251, 61, true);
  meter.stop(300);
  assert.deepEqual(meter.result().kill, { atMs: 50, toNextMs: 200 });
});

test('a kill without a later acknowledgement is reported as null', () => {
  const meter = new Meter([], 0);
  meter.start(0);
  meter.killed(50);
  meter.replied(51, 49, true);
  meter.stop(300);
  assert.deepEqual(meter.result().kill, { atMs: 50, toNextMs: null });
});
