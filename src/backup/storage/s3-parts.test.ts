import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { chosenPartBytes, defaultPartBytes, partsOf, PARTS_MAX } from './s3-parts.ts';

test("4 TB fit within S3's limits on the number and size of parts", () => {
  const sizes = Array.from({ length: PARTS_MAX }, (_, index) => defaultPartBytes(index));
  assert.ok(sizes.every((bytes) => bytes >= 5 * 2 ** 20 && bytes <= 5 * 2 ** 30));
  assert.ok(sizes.reduce((sum, bytes) => sum + bytes) > 4e12);
});

test('only the last part is short, and only an empty stream has an empty part', async () => {
  const full = defaultPartBytes(0);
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

test('a chosen part size must be one that S3 accepts', () => {
  assert.equal(chosenPartBytes({}), undefined);
  assert.equal(chosenPartBytes({ KVRAFT_S3_PART_SIZE: '64MiB' }), 64 * 2 ** 20);
  for (const size of ['5MB', '2GiB', 'large'])
    assert.throws(() => chosenPartBytes({ KVRAFT_S3_PART_SIZE: size }), /from 5MiB to 1GiB/);
});
