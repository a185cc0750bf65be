import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getHeapSpaceStatistics } from 'node:v8';
import {
  double,
  encodeReply,
  encodeReplyBytes,
  map,
  NULL_ARRAY,
  OK,
  RedisError,
  set,
  type Reply,
} from './reply.ts';

const MIB = 2 ** 20;

test('a list of any length has each of its items once, in order', () => {
  for (const length of [0, 1, 1_023, 1_024, 1_025, 2_048, 3_000]) {
    const items = Array.from({ length }, (_, at) => at);
    assert.equal(encodeReply(items, 2), `*${length}\r\n${items.map((at) => `:${at}\r\n`).join('')}`);
  }
});

test('the bytes of a reply are those of its text, for each type and size', () => {
  const values: Reply[] = [
    ...[null, -7, 2n ** 63n, '', '\0\xff\r\n', OK, NULL_ARRAY, double(0.1), new RedisError('ERR a\nb'), []],
    { type: 'boolean', value: true },
    { type: 'big-number', digits: '12' },
    { type: 'verbatim', format: 'txt', text: '\xe9' },
    map([]),
  ];
  const nested: Reply[] = [values, map(values), set([set(values)]), { type: 'push', items: values }];
  for (const padding of ['', '\x80'.repeat(5 * MIB)])
    for (const reply of [padding, [padding, ...nested], map([nested, padding])])
      for (const resp of [2, 3] as const) {
        const bytes = encodeReplyBytes(reply, resp, () => undefined);
        assert.ok(
          bytes.toString('latin1') === encodeReply(reply, resp),
          `RESP${resp}, ${bytes.length} bytes`,
        );
      }
});

test('a large reply is encoded with regular progress, and without a copy on the heap', () => {
  const oldBytes = (): number =>
    getHeapSpaceStatistics()
      .filter(({ space_name: name }) => !name.startsWith('new_'))
      .reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
  const items = new Array<string>(100_000).fill('x'.repeat(1_000));
  const before = oldBytes();
  const growth: number[] = [];
  const bytes = encodeReplyBytes([OK, set(items)], 3, () => growth.push(oldBytes() - before));
  assert.ok(bytes.length > 100e6);
  assert.ok(growth.length >= 90, `${growth.length} calls`);
  assert.ok(Math.max(...growth) < 32 * MIB, `the heap grew by ${Math.max(...growth)} bytes`);
});
