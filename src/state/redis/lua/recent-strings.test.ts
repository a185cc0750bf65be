import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { RecentStrings } from './recent-strings.ts';

test('a string has the bytes of the memory, whatever was read before with the same hash', () => {
  const prng = createPrng(1);
  const bytes = Buffer.from(new ArrayBuffer(128));
  const strings = new RecentStrings(bytes);
  let [at, length] = [0, 0];
  for (let i = 0; i < 50_000; i++) {
    // Consecutive reads differ in little, and zeros look like padding.
    if (prng.chance(0.5)) bytes[at + prng.below(length + 4)] = [0, 0, 0x61, 0xff][prng.below(4)]!;
    if (prng.chance(0.2)) length = (length + 69 + prng.below(3)) % 70;
    if (prng.chance(0.05)) at = 2 * prng.below(8);
    assert.equal(strings.read(at, length, prng.below(2)), bytes.toString('latin1', at, at + length));
  }
});
