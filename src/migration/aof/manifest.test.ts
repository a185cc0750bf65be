import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseManifest } from './manifest.ts';

test('the base comes first, and history, comments and unknown fields are ignored', () => {
  const lines = [
    '# comment',
    'file old seq 1 type h',
    'TYPE i seq 2 file "a \\xc3\\xa9\\"" startoffset 7\r',
    'file base seq 9 type b',
    'file last seq 3 type i',
  ];
  assert.deepEqual(parseManifest(lines.join('\n'), 'm'), ['base', 'a é"', 'last']);
});

test('an invalid manifest is refused with its line', () => {
  for (const [line, pattern] of [
    ['file "b seq 3 type i', /m:3: .*pairs of words/],
    ['file b type i', /file, seq and type/],
    ['file ../b seq 3 type i', /without a directory/],
    ['file b seq 3 type b', /second base/],
    ['file b seq 2 type i', /out of order/],
    ['file b seq 3 type x', /b, i or h/],
  ] as const)
    assert.throws(() => parseManifest(`file a seq 1 type b\nfile i seq 2 type i\n${line}\n`, 'm'), pattern);
  assert.throws(() => parseManifest('', 'm'), /lists no files/);
});
