import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textOf, textOfPart } from './byte-strings.ts';

test('buffers and other views convert to one character per byte', () => {
  const all = Uint8Array.from({ length: 300 }, (_, at) => at);
  for (const bytes of [all, all.subarray(7, 270), Buffer.from(all.buffer, 250, 10), all.subarray(3, 3)]) {
    const text = String.fromCharCode(...bytes);
    assert.equal(textOf(bytes), text);
    for (const start of [0, bytes.length >> 1, bytes.length])
      assert.equal(textOfPart(bytes, start, bytes.length), text.slice(start));
  }
});
