import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CounterTimeline } from './counter-timeline.ts';

test('a timeline reports when its counter reached a value', () => {
  const timeline = new CounterTimeline();
  timeline.add(10, 1);
  timeline.add(20, 2, 5);
  timeline.add(15, 3);
  assert.deepEqual(
    [9, 10, 11, 20, 21].map((value) => timeline.reached(value)?.atMs),
    [1, 1, 2, 2, undefined],
  );
  assert.equal(timeline.reached(20)?.tookMs, 5);
  assert.deepEqual(
    [0, 2, 3].map((ms) => timeline.valueSince(ms)),
    [10, 20, null],
  );
});

test('a full timeline returns null for overwritten events instead of the oldest remaining one', () => {
  const timeline = new CounterTimeline();
  for (let i = 1; i <= 5_000; i++) timeline.add(i, i);
  assert.equal(timeline.reached(1), null);
  assert.equal(timeline.valueSince(1), null);
  assert.equal(timeline.reached(4_900)?.atMs, 4_900);
  timeline.clear();
  assert.equal(timeline.reached(4_900), null);
  timeline.add(1, 6_000);
  assert.equal(timeline.reached(1)?.atMs, 6_000);
});
