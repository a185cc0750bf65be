import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from './pace.ts';

test('a batch starts at once if none is in flight', () => {
  const pace = new Pace();
  assert.equal(pace.waitMs(false, 5), 0);
  pace.began(5);
  assert.equal(pace.waitMs(false, 5), 0);
});

test('a batch waits for the one in flight, for at most a millisecond', () => {
  const pace = new Pace();
  assert.equal(pace.waitMs(true, 0), 0, 'none has begun yet');
  pace.began(5);
  assert.equal(pace.waitMs(true, 5), 1);
  assert.equal(pace.waitMs(true, 5.75), 0.25);
  assert.equal(pace.waitMs(true, 6), 0);
  assert.equal(pace.waitMs(true, 60), 0);
});
