import { test } from 'node:test';
import { assertReplies } from '#test/support/state/redis/redis.js';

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
