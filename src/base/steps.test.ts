import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sortInSteps } from './steps.ts';

test('a sort in steps is stable, and no step does much of the work', () => {
  const items = Array.from({ length: 50_001 }, (_, i) => i);
  const order = (a: number, b: number): number => ((a * 37) % 101) - ((b * 37) % 101);
  let comparisons = 0;
  const steps = sortInSteps(items, (a, b) => {
    assert.ok(++comparisons < items.length);
    return order(a, b);
  });
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) comparisons = 0;
  assert.deepEqual(step.value, items.toSorted(order));
});
