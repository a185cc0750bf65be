import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CounterTimes } from './counter-times.ts';

const SECOND_MS = 1_000;

test('recent values are dated to the second, older ones to the minute, and those from before the start not at all', () => {
  const versions = new CounterTimes(100);
  // One new version per second, for a day.
  for (let second = 1; second <= 86_400; second++) versions.note(100 + second, second * SECOND_MS);
  const nowMs = 86_400 * SECOND_MS;
  assert.equal(versions.when(100, nowMs), null);
  assert.equal(versions.when(100 + 86_000, nowMs), 86_000 * SECOND_MS);
  const early = versions.when(100 + 5_000, nowMs) ?? 0;
  assert.ok(early >= 5_000 * SECOND_MS && early <= 5_060 * SECOND_MS, String(early));
  assert.equal(versions.when(100 + 86_401, nowMs), nowMs, 'assigned since the last sample');
});

test('values assigned before a long idle period keep their times', () => {
  const versions = new CounterTimes(0);
  for (let second = 1; second <= 90; second++) versions.note(second, second * SECOND_MS);
  const day = 86_400;
  for (let second = 1; second <= 2_000; second++) versions.note(90 + second, (day + second) * SECOND_MS);
  for (const number of [1, 59, 60, 90]) {
    const atMs = versions.when(number, 2 * day * SECOND_MS) ?? 0;
    assert.ok(atMs >= number * SECOND_MS && atMs <= (number + 60) * SECOND_MS, `${number}: ${atMs}`);
  }
});
