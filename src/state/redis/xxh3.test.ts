import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { xxh3 } from './xxh3.ts';

test('the hashes of all lengths up to several blocks are those of DIGEST in Redis 8.8', () => {
  const bytes = createHash('shake256', { outputLength: 3_200 }).update('input').digest();
  const hashes = Array.from(bytes.keys(), (length) =>
    xxh3(bytes.subarray(0, length)).toString(16).padStart(16, '0'),
  );
  assert.equal(
    createHash('sha1').update(hashes.join()).digest('hex'),
    'f546ac2c4bbf84a6b0016e1bf83e3dd43f716bb0',
  );
});
