import assert from 'node:assert/strict';
import { test } from 'node:test';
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
