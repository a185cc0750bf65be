import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { test } from 'node:test';
import { createPrng } from './prng.ts';
import { Sha256 } from './sha256.ts';

test('the hash equals that of Node.js for every length, however the input is divided', () => {
  const prng = createPrng(1);
  for (const length of [...Array(200).keys(), 70_000]) {
    const bytes = Uint8Array.from({ length }, () => prng.below(256));
    const own = new Sha256();
    for (let at = 0; at < length;) own.update(bytes.subarray(at, (at += prng.below(150))));
    assert.equal(Buffer.from(own.digest()).toString('hex'), hash('sha256', bytes));
  }
});
