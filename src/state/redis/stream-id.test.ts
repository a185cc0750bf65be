import assert from 'node:assert/strict';
import { test } from 'node:test';
import { boundId, formatId, ID_MAX, idOfKey, nextId, parseId, strictId } from './stream-id.ts';

const MAX = 2n ** 64n - 1n;
const PARTS = [
  0n,
  1n,
  255n,
  256n,
  2n ** 32n - 1n,
  2n ** 32n,
  10n ** 15n,
  2n ** 53n - 1n,
  2n ** 53n + 1n,
  MAX,
];

test('ids keep their digits and their order', () => {
  const texts = PARTS.flatMap((ms) => PARTS.map((sequence) => `${ms}-${sequence}`));
  assert.deepEqual(texts.toReversed().map(strictId).sort().map(formatId), texts);
  assert.equal(formatId(strictId(`+${'0'.repeat(30)}7`)), '7-0');
  for (const text of [`${MAX + 1n}`, `1-${MAX + 1n}`, '9'.repeat(100), '1-', '-1'])
    assert.equal(parseId(text), null);
});

test('the sequence number carries into the milliseconds', () => {
  assert.equal(formatId(nextId(strictId('1-255'))), '1-256');
  assert.equal(formatId(boundId(`(255-${MAX}`, 'start')), '256-0');
  assert.equal(formatId(boundId('(256-0', 'end')), `255-${MAX}`);
  assert.ok(nextId(ID_MAX) > ID_MAX);
  assert.throws(() => boundId('(0-0', 'end'), /invalid end ID/);
  assert.throws(() => boundId(`(${MAX}-${MAX}`, 'start'), /invalid start ID/);
});

test('a damaged key that is too short counts only with its whole 32-bit words, as in release 6', () => {
  const ids = [0, 3, 4, 7, 9].map((length) => formatId(idOfKey('\x01'.repeat(length))));
  assert.deepEqual(ids, ['0-0', '0-0', '0-16843009', '0-16843009', '0-72340172838076673']);
});
