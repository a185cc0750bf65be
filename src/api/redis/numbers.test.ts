import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { parseInt64, parseInteger } from './numbers.ts';

test('an integer is valid as a number exactly if it is valid as a bigint', () => {
  const unit = fc.oneof(
    { arbitrary: fc.constantFrom(...'0123456789'.split('')), weight: 30 },
    fc.constantFrom(...'-+ ./:e\n'.split('')),
  );
  const text = fc.tuple(fc.constantFrom('', '-', '0', '-0'), fc.string({ unit, maxLength: 21, size: 'max' }));
  const property = fc.property(text, (parts) => {
    const exact = parseInt64(parts.join(''));
    assert.equal(parseInteger(parts.join('')), exact === null ? null : Number(exact));
  });
  fc.assert(property, { seed: 1, numRuns: 3_000 });
});
