import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from './pace.ts';

test('a batch starts at once if none is in flight', () => {
  const pace = new Pace();
  assert.equal(pace.waitMs(false, 5), 0);
  pace.began(5, 1);
  assert.equal(pace.waitMs(false, 5), 0);
});

test('a batch waits for the one in flight, for at most a millisecond', () => {
  const pace = new Pace();
  assert.equal(pace.waitMs(true, 0), 0, 'none has begun yet');
  pace.began(5, 1);
  assert.equal(pace.waitMs(true, 5), 1);
  assert.equal(pace.waitMs(true, 5.75), 0.25);
  assert.equal(pace.waitMs(true, 6), 0);
  assert.equal(pace.waitMs(true, 60), 0);
});

test('at a low rate nothing waits, and a burst is paced again within a few batches', () => {
  const pace = new Pace();
  let nowMs = 0;
  for (let batch = 0; batch < 50; batch++) pace.began((nowMs += 5), 1);
  assert.equal(pace.waitMs(true, nowMs), 0);
  pace.began((nowMs += 60_000), 1);
  for (let batch = 0; batch < 3; batch++) pace.began((nowMs += 0.5), 8);
  assert.equal(pace.waitMs(true, nowMs), 1);
});

test('large batches are paced even if they are far apart', () => {
  const pace = new Pace();
  for (let batch = 1; batch <= 50; batch++) pace.began(8 * batch, 50);
  assert.equal(pace.waitMs(true, 400), 1);
});
