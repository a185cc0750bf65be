import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { Deliveries, type Delivery } from './deliveries.ts';

const idOf = (number: number): Buffer => Buffer.from(number.toString(16).padStart(32, '0'), 'hex');

test('each entry can be taken once, whatever the order and the expected number', () => {
  for (const expected of [0, 7, 2 ** 50]) {
    const prng = createPrng(7);
    const [deliveries, model] = [new Deliveries(expected), new Map<number, Delivery>()];
    for (let at = 0; at < 3_000; at++) {
      const number = prng.chance(0.2) ? prng.below(2 * at + 1) : 2 * at;
      deliveries.add(idOf(number), [at, at + 1]);
      model.getOrInsert(number, [at, at + 1]);
    }
    for (let left = 9_000; left > 0; left--) {
      const number = prng.below(6_001);
      assert.equal(deliveries.size, model.size);
      assert.deepEqual(deliveries.take(idOf(number)), model.get(number));
      model.delete(number);
    }
  }
});
