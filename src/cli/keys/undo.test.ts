import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nameOf } from './undo.ts';

test('a key in a message cannot close its quotation marks or control the terminal', () => {
  assert.equal(nameOf(Buffer.from('a", "b\\"\x1b')), String.raw`"a\", \"b\\\"\x1b"`);
  assert.equal(nameOf(Buffer.of(0x22, 0xff)), String.raw`"\"\xff"`);
});
