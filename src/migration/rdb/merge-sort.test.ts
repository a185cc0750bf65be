import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { MergeSort } from './merge-sort.ts';
import { OverflowFile } from './overflow-file.ts';

test('items are returned in order and once each, from one run or many', () => {
  for (const count of [0, 1, 150, 3_000]) {
    using file = new OverflowFile();
    const prng = createPrng(count);
    const items = Array.from({ length: count }, () =>
      String(prng.below(2_000)).padEnd(prng.below(9), '\xff'),
    );
    const sort = new MergeSort<string>(file, 4_096);
    for (const item of items) sort.add([item]);
    assert.deepEqual([...sort.take()], [...new Set(items)].sort());
    assert.deepEqual([...sort.take()], []);
  }
});

test('a failed write loses no item', (t) => {
  using file = new OverflowFile();
  const sort = new MergeSort<bigint>(file, 1);
  sort.add([10n, 2n]);
  const { mock } = t.mock.method(file, 'write');
  mock.mockImplementationOnce(() => assert.fail('no space'), 1);
  assert.throws(() => sort.add([9n, 1n, 30n]), /no space/);
  assert.deepEqual([...sort.take()], [1n, 2n, 9n, 10n, 30n]);
});
