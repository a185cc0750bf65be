import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Trail } from './trail.ts';

test('a trail reports when its counter reached a value', () => {
  const trail = new Trail();
  trail.add(10, 1);
  trail.add(20, 2, 5);
  trail.add(15, 3);
  assert.deepEqual(
    [9, 10, 11, 20, 21].map((value) => trail.reached(value)?.atMs),
    [1, 1, 2, 2, undefined],
  );
  assert.equal(trail.reached(20)?.tookMs, 5);
  assert.deepEqual(
    [0, 2, 3].map((ms) => trail.valueSince(ms)),
    [10, 20, null],
  );
});

test('a full trail returns null for overwritten events instead of the oldest remaining one', () => {
  const trail = new Trail();
  for (let i = 1; i <= 5_000; i++) trail.add(i, i);
  assert.equal(trail.reached(1), null);
  assert.equal(trail.valueSince(1), null);
  assert.equal(trail.reached(4_900)?.atMs, 4_900);
  trail.clear();
  assert.equal(trail.reached(4_900), null);
  trail.add(1, 6_000);
  assert.equal(trail.reached(1)?.atMs, 6_000);
});
