import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOf } from './byte-strings.ts';
import { bytesOfKey, WORD_BYTES } from './key-bytes.ts';
import { halfSipHash, hashKey, hashSecret } from './key-hash.ts';

test('neither the bytes nor the hash of a key depend on the keys before it', () => {
  const lengths = [0, 9, 1, 8, 3, 1_023, 1_024, 20_000, 4, 7, 7, 0, 2];
  const keys = lengths.map((length, at) => String.fromCharCode(255 - at).repeat(length));
  const hashes = keys.map((key) => halfSipHash(key, ...hashSecret));
  for (const [at, key] of [...keys.entries()].toReversed()) {
    const padded = bytesOf(key + '\0'.repeat(WORD_BYTES - (key.length % WORD_BYTES)));
    assert.deepEqual(bytesOfKey(key).bytes.subarray(0, padded.length), padded);
    assert.equal(hashKey(key), hashes[at]);
  }
});
