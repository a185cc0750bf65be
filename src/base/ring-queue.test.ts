import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from './prng.ts';
import { RingQueue } from './ring-queue.ts';

test('a queue behaves like an array while it grows and wraps around', () => {
  const prng = createPrng(1);
  const queue = new RingQueue<number>();
  let items: number[] = [];
  for (let i = 0; i < 5_000; i++) {
    const step = prng.below(i % 1_000 < 500 ? 4 : 6);
    if (step < 2) {
      queue.push(i);
      items.push(i);
    } else if (step === 2) {
      queue.unshift(i);
      items.unshift(i);
    } else {
      assert.equal(queue.shift(), items[0]);
      items = items.slice(1);
    }
    const at = prng.below(items.length + 1);
    assert.deepEqual([queue.length, queue.peek(), queue.at(at)], [items.length, items[0], items[at]]);
  }
});
