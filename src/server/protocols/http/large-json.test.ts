import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodyOf, jsonParts, LargeString } from './large-json.ts';

test('the parts of a value are its JSON, with the large strings in small chunks', () => {
  const bytes = Buffer.from(`\ufeff${'a€😀"\0'.repeat(30_001)}`);
  const valueWith = (text: unknown, base64: unknown): object => ({
    none: undefined,
    rows: [{ text, size: 1 }, undefined, null, [base64], { plain: ['"', {}] }],
    'a"b': text,
    date: new Date(0),
  });
  const value = valueWith(new LargeString(bytes, 'utf8'), new LargeString(bytes, 'base64'));
  const chunks = bodyOf(jsonParts(value)).flatMap((part) =>
    part instanceof Buffer ? [part.toString()] : [...(part as LargeString).chunks()],
  );
  assert.equal(chunks.join(''), JSON.stringify(valueWith(bytes.toString(), bytes.toString('base64'))));
  assert.ok(chunks.every(({ length }) => length < 100_000));
});
