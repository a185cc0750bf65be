import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { describe } from './describe.ts';
import { parseJson } from './json.ts';
import { limits } from './limits.ts';

const { jsonDepthMax, decodedValuesMax, describedCharsMax } = limits;
const arrays = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth);
const objects = (depth: number): string => `${'{"a\\\\":'.repeat(depth)}0${'}'.repeat(depth)}`;

test('JSON is parsed up to the depth limit, and refused beyond it', () => {
  for (const nested of [arrays, objects]) {
    assert.deepEqual(parseJson(nested(jsonDepthMax)), JSON.parse(nested(jsonDepthMax)));
    for (const depth of [jsonDepthMax + 1, 100_000])
      assert.throws(() => parseJson(nested(depth)), { name: 'SyntaxError', message: /limit is 256 levels/ });
  }
});

test('the number of values is limited, and brackets and commas in strings do not count', () => {
  const list = (length: number): string => JSON.stringify(new Array(length).fill(0));
  assert.equal((parseJson(list(decodedValuesMax)) as unknown[]).length, decodedValuesMax);
  assert.throws(() => parseJson(list(decodedValuesMax + 1)), /too many values/);
  const text = '\\"[{,'.repeat(decodedValuesMax);
  assert.deepEqual(parseJson(JSON.stringify([text, text])), [text, text]);
});

test('describe prints the beginning of the JSON of a value, however deep it is', async () => {
  const cut = (text: string): string =>
    text.length > describedCharsMax ? `${text.slice(0, describedCharsMax)}…` : text;
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => assert.equal(describe(value), cut(JSON.stringify(value)))),
    { seed: 1 },
  );
  for (const text of [arrays(100_000), objects(100_000)]) assert.equal(describe(JSON.parse(text)), cut(text));
});
