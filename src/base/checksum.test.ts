import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { checksumOf, joinedChecksum } from './checksum.ts';
import { createPrng } from './prng.ts';

test('the checksum of a concatenation can be computed from the checksums of its parts', () => {
  const prng = createPrng(1);
  const random = (length: number): Buffer => Buffer.from(Uint8Array.from({ length }, () => prng.below(256)));
  for (const [first, second] of [
    [0, 0],
    [0, 5],
    [3, 0],
    [10, 1],
    [100, 65_537],
    [5, 1_048_575],
  ] as const) {
    const [a, b] = [random(first), random(second)];
    assert.equal(
      joinedChecksum(crc32(a), crc32(b), second),
      crc32(Buffer.concat([a, b])),
      `${first}, ${second}`,
    );
  }
});

test('the checksum of a large buffer is cached', () => {
  const bytes = Buffer.alloc(4_096, 'a');
  const before = checksumOf(bytes);
  assert.equal(before, crc32(bytes));
  bytes[0] = 0;
  assert.equal(checksumOf(bytes), before);
  const short = Buffer.alloc(4_095, 'a');
  checksumOf(short);
  short[0] = 0;
  assert.equal(checksumOf(short), crc32(short));
});
