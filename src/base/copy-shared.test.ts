import assert from 'node:assert/strict';
import { test } from 'node:test';
import { copyShared } from './copy-shared.ts';

test('buffers of any length are copied to and from shared memory without touching adjacent bytes', () => {
  for (const length of [0, 1, 255, 256, 257, 70_001]) {
    const source = Uint8Array.from({ length }, (_, i) => (i % 251) + 1);
    const shared = Buffer.from(new SharedArrayBuffer(length + 5));
    copyShared(source, shared, 3);
    const back = Buffer.alloc(length + 7);
    copyShared(shared, back, 1);
    assert.deepEqual(back, Buffer.concat([Buffer.alloc(4), source, Buffer.alloc(3)]));
  }
});
