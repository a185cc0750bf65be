import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { partBytes, partsOf, PARTS_MAX } from './s3-parts.ts';

test("4 TB fit within S3's limits on the number and size of parts", () => {
  const sizes = Array.from({ length: PARTS_MAX }, (_, index) => partBytes(index));
  assert.ok(sizes.every((bytes) => bytes >= 5 * 2 ** 20 && bytes <= 5 * 2 ** 30));
  assert.ok(sizes.reduce((sum, bytes) => sum + bytes) > 4e12);
});

test('only the last part is short, and only an empty stream has an empty part', async () => {
  const full = partBytes(0);
  for (const sizes of [[0], [full], [full, 1], [full, full]]) {
    const bytes = Buffer.alloc(
      sizes.reduce((sum, size) => sum + size),
      'abc',
    );
    const parts = [];
    for await (const part of partsOf(Readable.from([bytes.subarray(0, 5), bytes.subarray(5)])))
      parts.push(part);
    assert.deepEqual(
      parts.map((part) => part.bytes.length),
      sizes,
    );
    assert.equal(
      parts.findIndex(({ isLast }) => isLast),
      sizes.length - 1,
    );
    assert.ok(bytes.equals(Buffer.concat(parts.map((part) => part.bytes))));
  }
});
