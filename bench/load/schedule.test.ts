import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Histogram } from './histogram.ts';
import { Schedule } from './schedule.ts';

test('requests are evenly spaced, starting at the start time', () => {
  const schedule = new Schedule(100, 500);
  assert.equal(schedule.due(99.9), 0);
  assert.equal(schedule.due(100), 1);
  assert.equal(schedule.due(101.9), 1);
  assert.equal(schedule.due(110), 6);
  assert.deepEqual([schedule.take(), schedule.take(), schedule.take()], [100, 102, 104]);
  assert.equal(schedule.due(110), 3);
});

test('a fractional interval neither drifts nor loses requests', () => {
  const schedule = new Schedule(0, 300);
  for (let ms = 0; ms < 10_000; ms++) while (schedule.due(ms) > 0) schedule.take();
  assert.equal(schedule.taken, 3_000);
});

test('a server pause adds latency to every request that was due during it', () => {
  // One request per millisecond for a second, answered immediately except during a pause from 200 to 700 ms.
  const schedule = new Schedule(0, 1000);
  const histogram = new Histogram();
  for (let now = 0; now < 1000; now++) {
    if (now >= 200 && now < 700) continue;
    while (schedule.due(now) > 0) histogram.record(now - schedule.take());
  }
  assert.equal(histogram.count, 1000);
  assert.equal(histogram.maxMs, 500);
  // Half of the requests (200 to 699) waited between 500 and 1 ms. A closed loop would record a single 500 ms wait.
  assert.ok(Math.abs(histogram.percentile(0.75) - 250) <= 3, `${histogram.percentile(0.75)}`);
  assert.equal(histogram.percentile(0.5), 0);
});
