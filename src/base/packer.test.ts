import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPacker } from './packer.ts';

test('the buffer of a large value is not used again, by any packer', () => {
  const [one, other] = [createPacker({ useRecords: false }), createPacker({})];
  const value = Buffer.alloc(3e6, 7);
  const large = one.pack([value]);
  const small = other.pack([1, 2]);
  assert.ok(small.buffer.byteLength < 1e6, `a buffer of ${small.buffer.byteLength} bytes is retained`);
  assert.deepEqual(other.unpack(small), [1, 2]);
  assert.ok(value.equals((one.unpack(large) as [Buffer])[0]));
});
