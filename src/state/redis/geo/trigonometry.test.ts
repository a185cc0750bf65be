import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { asin, atan2, cos, sin } from './trigonometry.ts';

const FRACTIONS = Array.from({ length: 2_001 }, (_, at) => at / 2_000);
const ANGLES = FRACTIONS.map((fraction) => (2 * fraction - 1) * Math.PI);

test('the functions agree with those of Math up to the last bit', () => {
  for (const [own, builtIn, inputs] of [
    [sin, Math.sin, ANGLES],
    [cos, Math.cos, ANGLES],
    [asin, Math.asin, FRACTIONS],
  ] as const)
    for (const input of inputs.flatMap((value) => [value, value / 1e6])) {
      const error = Math.abs(own(input) - builtIn(input));
      // The constant allows for the cancellation at the roots π / 2 and π.
      assert(error <= Number.EPSILON * Math.abs(builtIn(input)) + 1e-23, `${own.name}(${input})`);
    }
});

test('the angle of a point agrees with that of Math in all quadrants', () => {
  for (const angle of ANGLES.slice(1)) {
    const [y, x] = [3 * Math.sin(angle), 3 * Math.cos(angle)];
    assert(Math.abs(atan2(y, x) - Math.atan2(y, x)) <= 2 * Number.EPSILON * Math.abs(angle), String(angle));
  }
});

test('the results, which replicas store, are the same in every build and on every machine', () => {
  const results = [ANGLES.map(sin), ANGLES.map(cos), FRACTIONS.map(asin)].join();
  assert.equal(createHash('sha1').update(results).digest('hex'), 'bf32715856690c35d709b79277e62c211cee2c39');
});
