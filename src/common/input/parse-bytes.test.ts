import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesText, parseBytes } from './parse-bytes.ts';

test('byte sizes are parsed with decimal and binary units', () => {
  const read = {
    '0': 0,
    '500': 500,
    '500 B': 500,
    '64KiB': 65_536,
    '64kib': 65_536,
    '1.5 GiB': 1_610_612_736,
  };
  for (const [text, bytes] of Object.entries({ ...read, '20GB': 20e9, '1k': 1_000, '2TiB': 2 ** 41 }))
    assert.equal(parseBytes(text), bytes, text);
  for (const text of ['', '-1', '1ib', 'GiB', '1 GiBs', '1e9', '9999999PiB'])
    assert.equal(parseBytes(text), null, text);
});

test('byte sizes are formatted in the largest fitting unit', () => {
  const written = [0, 1_023, 1_024, 1_610_612_736, 2 ** 41].map(bytesText);
  assert.deepEqual(written, ['0 B', '1023 B', '1 KiB', '1.5 GiB', '2 TiB']);
});
