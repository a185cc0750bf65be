import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Entry } from '../../client/index.ts';
import { parseLine } from '../../api/export/load-line.ts';
import { entryJson } from '../keys/output.ts';

const parseOperation = (text: string) => parseLine({ text, number: 7 }, 'f');

test('put, append and delete lines are parsed into operations', () => {
  assert.deepEqual(parseOperation('{"key": "k", "value": "v", "version": 9}'), {
    op: 'put',
    key: 'k',
    value: 'v',
  });
  assert.deepEqual(parseOperation('{"op": "put", "key": "", "value": "", "ttl": 5}'), {
    op: 'put',
    key: '',
    value: '',
    ttl: 5,
  });
  assert.deepEqual(parseOperation('{"op": "append", "keyBase64": "/w==", "valueBase64": ""}'), {
    op: 'append',
    key: { base64: '/w==' },
    value: { base64: '' },
  });
  assert.deepEqual(parseOperation('{"op": "delete", "key": "k"}'), { op: 'delete', key: 'k' });
});

test('an exported line is parsed into the original entry', () => {
  const keyBytes = Buffer.from('schlüssel\n');
  const value = Buffer.of(0, 255, 10);
  const entry: Partial<Entry> = { keyBytes, value, version: 3, ttl: 70, flags: 2 ** 31 };
  const line = JSON.stringify(entryJson(entry as Entry));
  assert.deepEqual(parseOperation(line), {
    op: 'put',
    key: keyBytes.toString(),
    value: { base64: value.toString('base64') },
    ttl: 70,
    flags: 2 ** 31,
  });
});

test('an invalid line is rejected with the reason', () => {
  const cases: [string, RegExp][] = [
    ['{"key": "k"', /not JSON/],
    ['[]', /not an object/],
    ['{"key": "k", "value": "v", }', /a comma follows the last field/],
    ['key,value', /^f:7: not JSON: found "key,value"/],
    ['{"key": "k", "value": "v"},', /a comma follows the object/],
    ['{"key": "a", "value": ":", "k\\u0065y": "b"}', /duplicate field "key"/],
    ['{"key": "\\ud800", "value": "v"}', /^f:7: "key" contains the unpaired surrogate \\ud800/],
    ['{"key": "k", "value": "\\ude00\\ud83d"}', /"value" contains the unpaired surrogate \\ude00/],
    ['null', /not an object/],
    ['{"value": "v"}', /needs either "key" or "keyBase64"/],
    ['{"key": "k", "keyBase64": "aw==", "value": "v"}', /needs either "key"/],
    ['{"key": "k", "value": 1}', /"value" must be a string, got 1/],
    ['{"key": "k", "valueBase64": "*"}', /"valueBase64" must be base64, got "\*"/],
    [
      '{"key": "k", "value": "v", "ttl": 0}',
      /"ttl" must be a positive integer number of milliseconds, got 0/,
    ],
    ['{"op": "delete", "key": "k", "ttl": 1}', /"ttl" is valid only for a put, but "op" is "delete"/],
    ['{"key": "k", "value": "v", "flags": -1}', /"flags" must be an unsigned 32-bit integer, got -1/],
    ['{"op": "append", "key": "k", "value": "v", "flags": 1}', /"flags" is valid only for a put/],
    ['{"op": "incr", "key": "k"}', /"op" must be one of put, append, delete, got "incr"/],
    ['{"op": "incr", "key": "k", "ttl": 1}', /"op" must be .*, got "incr"/],
    ['{"op": "incr"}', /"op" must be .*, got "incr"/],
    ['{"op": null, "key": "k", "value": "v"}', /"op" must be .*, got null/],
    ['{"key": "k", "valu": "v"}', /unknown field "valu"/],
  ];
  for (const [line, message] of cases) {
    assert.throws(() => parseOperation(line), { code: 'INVALID_ARGUMENT', message }, line);
  }
});

test('base64 is accepted only if decoding loses nothing', () => {
  let texts = [''];
  for (let length = 1; length <= 6; length++) {
    texts = texts.flatMap((text) => ['A', 'E', '/', '='].map((next) => text + next));
    for (const valueBase64 of texts) {
      const value = Buffer.from(valueBase64, 'base64');
      const canonical = value.toString('base64');
      const parse = () => parseOperation(JSON.stringify({ key: 'k', valueBase64 }));
      if ([canonical, canonical.replaceAll('=', '')].includes(valueBase64))
        assert.deepEqual(parse(), { op: 'put', key: 'k', value: { base64: valueBase64 } });
      else assert.throws(parse, /must be base64/, valueBase64);
    }
  }
});
