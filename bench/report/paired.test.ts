import assert from 'node:assert/strict';
import { test } from 'node:test';
import { meanQuotient, pairedTable } from './paired.ts';

test('ratios are averaged geometrically, with a standard error', () => {
  const halfAndDouble = meanQuotient([
    [1, 2],
    [2, 1],
  ]);
  assert.equal(halfAndDouble?.mean, 1);
  assert.ok(Math.abs(halfAndDouble.error - Math.LN2) < 1e-12);
  const same = meanQuotient([
    [3, 2],
    [30, 20],
    [6, 4],
  ]);
  assert.ok(same !== null && Math.abs(same.mean - 1.5) < 1e-12 && same.error < 1e-12);
  assert.equal(meanQuotient([[3, 2]])?.error, Infinity, 'one pair gives no error estimate');
  assert.equal(meanQuotient([[0, 2]]), null);
  assert.equal(meanQuotient([]), null);
});

test('the table has a line for each metric', () => {
  const metrics = [{ key: 'perSecond', label: 'per second', digits: 0 }];
  const pairs = [
    [{ perSecond: 110 }, { perSecond: 100 }],
    [{ perSecond: 220 }, { perSecond: 200 }],
  ] as const;
  assert.deepEqual(pairedTable('write', metrics, pairs), [
    ['write', 'this build', 'other build', 'this / other'],
    ['per second', '165', '150', '1.10 ± 0.00'],
  ]);
});
