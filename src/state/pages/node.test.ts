import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { Branch } from './branch.ts';
import { ByteReader } from './byte-reader.ts';
import { decodeNode } from './node.ts';
import { childrenOfPage, CRC_BYTES, isWholePage } from './pages.ts';

test('a branch that release 3 has stored is whole, and the sizes of its children are unknown', () => {
  const page = Buffer.from('c6951d080102000140016d02c801', 'hex');
  assert(isWholePage(page));
  assert.deepEqual(childrenOfPage(page), [1, 2]);
  const branch = decodeNode(new ByteReader(page, CRC_BYTES), 3);
  assert(!branch.isLeaf);
  assert.equal(branch.keyAt(1), 'm');
  assert.deepEqual(branch.children, [
    { page: 1, count: 64, bytes: NaN },
    { page: 2, count: 200, bytes: NaN },
  ]);
});

test('a search by index finds the same child from both ends of a branch, even if its counts are damaged', () => {
  const prng = createPrng(1);
  for (let round = 0; round < 200; round++) {
    const draw = (): number => (prng.chance(0.02) ? Number.MAX_SAFE_INTEGER : prng.below(4));
    const branch = new Branch();
    for (let at = 0; at < 12; at++) branch.insert(at, '', { page: 1, count: draw(), bytes: 0 });
    branch.setChild(prng.below(12), 1, draw(), 0);
    branch.remove(prng.below(12));
    branch.splitOff(1 + prng.below(10));
    for (let index = 0, at = 0, before = 0; index < 40; index++) {
      while (at < branch.length - 1 && index >= before + branch.countAt(at)) before += branch.countAt(at++);
      assert.deepEqual([branch.searchIndex(index), branch.countBefore(at)], [at, before]);
    }
  }
});
