import assert from 'node:assert/strict';
import { test } from 'node:test';
import { quotedKey } from './key-store.ts';

test('a key in a message cannot close its quotation marks or control the terminal', () => {
  assert.equal(quotedKey('a", "b\\"\x1b'), String.raw`"a\", \"b\\\"\x1b"`);
  assert.equal(quotedKey('"\xff'), String.raw`"\"\xff"`);
});
