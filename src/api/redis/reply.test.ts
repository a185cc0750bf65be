import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeReply } from './reply.ts';

test('a list of any length has each of its items once, in order', () => {
  for (const length of [0, 1, 1_023, 1_024, 1_025, 2_048, 3_000]) {
    const items = Array.from({ length }, (_, at) => at);
    assert.equal(encodeReply(items, 2), `*${length}\r\n${items.map((at) => `:${at}\r\n`).join('')}`);
  }
});
