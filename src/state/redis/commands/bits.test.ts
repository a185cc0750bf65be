import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertReplies, Redis } from '#test/support/state/redis/redis.js';
import { createPrng } from '../../../base/prng.ts';

test('bits are numbered from the most significant one', () => {
  assertReplies([
    ['setbit b 1 1', 0],
    ['setbit b 7 1', 0],
    ['get b', 'A'],
    ['setbit b 7 0', 1],
    ['getbit b 1', 1],
    ['getbit b 999', 0],
    ['setbit b 100 1', 0],
    ['strlen b', 13],
    ['setbit b 0 2', new Error('ERR bit is not an integer or out of range')],
    ['setbit b -1 1', new Error('ERR bit offset is not an integer or out of range')],
  ]);
});

test('BITCOUNT and BITPOS take ranges of bytes or bits', () => {
  assertReplies([
    ['set s foobar', 'OK'],
    ['bitcount s', 26],
    ['bitcount s 1 1', 6],
    ['bitcount s -2 -1', 7],
    ['bitcount s 5 30 bit', 17],
    ['bitpos s 1', 1],
    ['bitpos s 0 2', 16],
    ['bitpos s 1 7 15 bit', 9],
    ['bitpos none 1', -1],
    ['bitpos none 0', 0],
    ['bitfield f set u8 0 255', [0]],
    ['bitpos f 0', 8],
    ['bitpos f 0 0 -1', -1],
  ]);
});

test('BITOP pads shorter strings with zero bytes', () => {
  assertReplies([
    ['mset a abc b d', 'OK'],
    ['bitop and d a b', 3],
    ['get d', '`\0\0'],
    ['bitop or d a b', 3],
    ['get d', 'ebc'],
    ['bitop xor d a b', 3],
    ['get d', '\u0005bc'],
    ['bitop not d b', 1],
    ['bitcount d', 5],
    ['bitop not d a b', new Error('ERR BITOP NOT must be called with a single source key.')],
    ['bitop or d none', 0],
    ['exists d', 0],
  ]);
});

test('BITFIELD wraps, saturates or fails on overflow', () => {
  assertReplies([
    ['bitfield f set u4 0 15 incrby u4 0 2', [0, 1]],
    ['bitfield f overflow sat incrby i8 #1 200 incrby i8 #1 -999', [127, -128]],
    ['bitfield f overflow fail incrby u4 0 15 get u4 0', [null, 1]],
    ['bitfield_ro f get i8 8', [-128]],
    [
      'bitfield f get u64 0',
      new Error(
        'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
      ),
    ],
  ]);
});

test('BITCOUNT, BITPOS and BITOP agree with single bits, across the ends of words and chunks', () => {
  const [redis, prng] = [new Redis(), createPrng(1)];
  const lengths = [1, 2, 3, 4, 5, 4_095, 4_096, 4_099, 9_001];
  const byteIn = (length: number): number => (prng.chance(3 / length) ? prng.below(256) : 255 * (length % 2));
  const values = lengths.map((length) => Array.from({ length }, () => byteIn(length)));
  const operators: Record<string, (a: number, b: number) => number> = {
    and: (a, b) => a & b,
    or: (a, b) => a | b,
    one: (a, b) => a ^ b,
    diff: (a, b) => a & ~b,
  };
  for (const [key, bytes] of values.entries()) redis.call('set', key, String.fromCharCode(...bytes));
  for (const [key, bytes] of values.entries()) {
    const bits = bytes.map((byte) => byte.toString(2).padStart(8, '0')).join('');
    for (let round = 0; round < 8; round++) {
      const from = prng.below(bits.length);
      const to = from + prng.below(bits.length - from);
      const part = bits.slice(from, to + 1);
      assert.equal(redis.call('bitcount', key, from, to, 'bit'), part.replaceAll('0', '').length);
      for (const bit of '01')
        assert.equal(
          redis.call('bitpos', key, bit, from, to, 'bit'),
          part.includes(bit) ? from + part.indexOf(bit) : -1,
        );
    }
    for (const [name, combine] of Object.entries(operators)) {
      const otherKey = prng.below(values.length);
      const other = values[otherKey] ?? [];
      const length = redis.call('bitop', name, 'to', key, otherKey) as number;
      const expected = Array.from({ length }, (_, at) => combine(bytes[at] ?? 0, other[at] ?? 0));
      assert.equal(redis.call('get', 'to'), String.fromCharCode(...expected));
    }
  }
});
