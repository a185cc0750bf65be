import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeStatusText } from './grpc-messages.ts';
import { FRAME_BYTES_MAX } from './http2-frames.ts';

test('the text of a status leaves space for the other header fields in one frame', () => {
  assert.equal(encodeStatusText('100%'), '100%25');
  for (const character of ['a', '%', '€', '😀'])
    assert.ok(encodeStatusText(character.repeat(100_000)).length < FRAME_BYTES_MAX - 1_000);
});
