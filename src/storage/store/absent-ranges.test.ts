import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { AbsentRanges } from './absent-ranges.ts';
import { LAST_KEY } from './keys.ts';
import { sample } from '#test/support/full.js';

test('the ranges hold every key of a recent miss, and never a key that exists', () => {
  for (let seed = 1; seed <= sample(20); seed++) {
    const prng = createPrng(seed);
    const draw = (): string => `k${prng.below(5_000)}`;
    const keys = [...new Set(Array.from({ length: 50 * seed }, draw))].sort();
    const ranges = new AbsentRanges();
    for (let lookup = 0; lookup < 2_000; lookup++) {
      const key = draw();
      if (keys.includes(key)) assert.equal(ranges.has(key), false, `seed ${seed}: ${key}`);
      else if (!ranges.has(key)) {
        ranges.add(keys.findLast((each) => each < key) ?? '', keys.find((each) => each > key) ?? LAST_KEY);
        assert.equal(ranges.has(key), true, `seed ${seed}: ${key}`);
      }
    }
  }
});
