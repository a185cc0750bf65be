import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { scenes as labScenes } from '#dist/web/lab/scenes/index.js';
import { loadPageModule } from '../support/page-modules.ts';

const keys = await loadPageModule<{
  textOfKey(escaped: string): string;
  keyOfText(text: string): string;
  escapedOfBytes(bytes: Uint8Array): string;
}>('web/console/keys/key-text.ts');
type Filter = Readonly<Record<'prefix' | 'pattern', string>>;
const filters = await loadPageModule<{
  readonly filterOfText: (text: string) => Filter;
  readonly textOfFilter: (filter: Filter) => string;
  readonly matcherOf: (pattern: string) => (rest: string) => boolean;
  readonly partsOf: (prefix: string, separators: string) => string[];
}>('web/console/keys/key-filter.ts');
const values = await loadPageModule<{
  layOut(json: string): { readonly text: string; readonly kind: string }[];
  textOf(bytes: Uint8Array, isWhole: boolean): string | null;
  pictureType(bytes: Uint8Array): string | null;
  hexLines(bytes: Uint8Array, perLine: number): string;
}>('web/console/value/kinds.ts');
type Region = { readonly lines: readonly string[] } | { readonly mine: string[]; readonly theirs: string[] };
const merging = await loadPageModule<{
  merge(mine: string, before: string, theirs: string): Region[];
}>('web/console/value/merging.ts');

test('every lab scene that the console links to exists', async () => {
  const { scenes } = await loadPageModule<{ readonly scenes: Readonly<Record<string, string>> }>(
    'web/console/shell/lab-link.tsx',
  );
  const known = labScenes.map(({ name }) => name);
  for (const name of Object.values(scenes)) assert.ok(known.includes(name), name);
});

test('any key is displayed as printable text that parses back to the same key', async () => {
  const text = fc.string({ unit: 'binary' }).map((text) => new TextEncoder().encode(text));
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array(), text), (bytes) => {
      const key = keys.escapedOfBytes(bytes);
      const shown = keys.textOfKey(key);
      assert.equal(keys.keyOfText(shown), key);
      assert.doesNotMatch(shown, /[\p{Cc}\p{Bidi_Control}]/u);
    }),
    { seed: 7, numRuns: 2_000 },
  );
  assert.equal(keys.textOfKey('app%2F%C3%A9%0A%5C'), 'app/é\\n\\\\');
  assert.equal(keys.textOfKey('%FFa'), '\\xffa');
});

test('a backslash that starts no escape stays a backslash', () => {
  for (const text of ['C:\\Temp\\New\\Run', '\\X41', '\\x4', 'a\\'])
    assert.equal(keys.keyOfText(text), encodeURIComponent(text));
  assert.equal(keys.keyOfText('\\xFf\\t'), '%FF%09');
});

test('a key in a link that was typed by hand is escaped as the server escapes it', async () => {
  const { route } = await loadPageModule<{ readonly route: { value: { fields: object } } }>(
    'web/console/shell/route.ts',
    `const location = { hash: '#/keys?key=a@b=c?d%2f%41+100%&match=*%2A' }, addEventListener = () => {};`,
  );
  assert.deepEqual(route.value.fields, { key: encodeURIComponent('a@b=c?d/A+100%'), match: '*%2A' });
});

test('a search field takes a prefix, and a pattern with asterisks', async () => {
  const { filterOfText, textOfFilter, matcherOf, partsOf } = filters;
  assert.deepEqual(filterOfText('cart:*'), { prefix: 'cart%3A', pattern: '' });
  const filter = filterOfText('a\\x2a/*É*\\x2a');
  assert.deepEqual(filter, { prefix: 'a*%2F', pattern: '*%C3%89*%2A' });
  assert.equal(textOfFilter(filter), 'a\\x2a/*É*\\x2a');
  assert.ok(matcherOf(filter.pattern)('caf%C3%A9*'));
  assert.deepEqual(partsOf('a%2F%252F%3A%2Fb', '%2F%3A'), ['a%2F', '%252F%3A', '%2F', 'b']);
  const text = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 6 });
  await fc.assert(
    fc.property(text('a', 'b', '*'), text('a', 'b', 'B'), (pattern, name) => {
      const expected = new RegExp(`^.*${pattern.replaceAll('*', '.*')}$`, 'i').test(name);
      assert.equal(matcherOf(`*${pattern}`)(name), expected);
    }),
    { seed: 7, numRuns: 2_000 },
  );
});

test('pretty-printing JSON preserves its value', async () => {
  await fc.assert(
    fc.property(fc.json(), (json) => {
      const text = values
        .layOut(json)
        .map(({ text }) => text)
        .join('');
      assert.deepEqual(JSON.parse(text), JSON.parse(json));
    }),
    { seed: 7, numRuns: 1_000 },
  );
  const text = values
    .layOut('{"a":[12345678901234567890,1.0],"b":{}}')
    .map(({ text }) => text)
    .join('');
  assert.equal(text, '{\n  "a": [\n    12345678901234567890,\n    1.0\n  ],\n  "b": {}\n}');
});

test('binary data is distinguished from text, even if a character is truncated', () => {
  const bytes = new TextEncoder().encode('grün');
  assert.equal(values.textOf(bytes, true), 'grün');
  assert.equal(values.textOf(bytes.subarray(0, 3), false), 'gr');
  assert.equal(values.textOf(bytes.subarray(0, 3), true), null);
  assert.equal(values.textOf(Uint8Array.of(65, 0), true), null);
  assert.equal(
    values.pictureType(new TextEncoder().encode('<svg xmlns="http://www.w3.org/2000/svg"/>')),
    null,
  );
  assert.equal(values.hexLines(new TextEncoder().encode('ab\n'), 2), '000000  61 62  ab\n000002  0a     ·');
});

test('changes to different lines merge, and changes to the same line conflict', () => {
  assert.deepEqual(merging.merge('A\nb\nc', 'a\nb\nc', 'a\nb\nC'), [{ lines: ['A', 'b', 'C'] }]);
  assert.deepEqual(merging.merge('x', 'a', 'y'), [{ mine: ['x'], theirs: ['y'] }]);
  assert.deepEqual(merging.merge('same', 'a', 'same'), [{ lines: ['same'] }]);
});
