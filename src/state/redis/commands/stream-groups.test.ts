import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('a group delivers each entry once, and keeps it pending until it is acknowledged', () => {
  assertReplies([
    [
      'xgroup create s g 0',
      new Error(
        'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
      ),
    ],
    ['xgroup create s g 0 mkstream', 'OK'],
    ['xgroup create s g 0', new Error('BUSYGROUP Consumer Group name already exists')],
    ['xadd s 1 f a', '1-0'],
    ['xadd s 2 f b', '2-0'],
    ['xreadgroup group g c count 1 streams s >', [['s', [['1-0', ['f', 'a']]]]]],
    ['xreadgroup group g d streams s >', [['s', [['2-0', ['f', 'b']]]]]],
    ['xreadgroup group g d streams s >', null],
    [
      'xpending s g',
      [
        2,
        '1-0',
        '2-0',
        [
          ['c', '1'],
          ['d', '1'],
        ],
      ],
    ],
    ['xreadgroup group g c streams s 0', [['s', [['1-0', ['f', 'a']]]]]],
    ['xack s g 1 1 9', 1],
    ['xgroup delconsumer s g d', 1],
    ['xpending s g', [0, null, null, null]],
    ['xgroup setid s g 1', 'OK'],
    ['xreadgroup group g c noack streams s >', [['s', [['2-0', ['f', 'b']]]]]],
    ['xpending s g', [0, null, null, null]],
    ['xgroup destroy s g', 1],
    ['xpending s g', new Error("NOGROUP No such key 's' or consumer group 'g'")],
  ]);
});

test('claims move pending entries, and drop those that were deleted', () => {
  assertReplies([
    ['xadd s 1 f a', '1-0'],
    ['xadd s 2 f b', '2-0'],
    ['xadd s 3 f c', '3-0'],
    ['xgroup create s g 0', 'OK'],
    [
      'xreadgroup group g c streams s >',
      [
        [
          's',
          [
            ['1-0', ['f', 'a']],
            ['2-0', ['f', 'b']],
            ['3-0', ['f', 'c']],
          ],
        ],
      ],
    ],
    ['xclaim s g d 3600000 1', []],
    ['xclaim s g d 0 1', [['1-0', ['f', 'a']]]],
    ['xdel s 2', 1],
    ['xautoclaim s g e 0 2 justid', ['0-0', ['3-0'], ['2-0']]],
    [
      'xpending s g',
      [
        2,
        '1-0',
        '3-0',
        [
          ['d', '1'],
          ['e', '1'],
        ],
      ],
    ],
  ]);
});

test('a large pending list is acknowledged and claimed across its pages', () => {
  assertPagedReplies([
    ["eval for\ti=1,2000\tdo\tredis.call('xadd','s',i,'f',i)end 0", null],
    ['xgroup create s g 0', 'OK'],
    ["eval return#redis.call('xreadgroup','group','g','c','streams','s','>')[1][2] 0", 2000],
    ['xack s g 1000*(#)', 999],
    ['xautoclaim s g d 0 0 count 3 justid', ['1003-0', ['1000-0', '1001-0', '1002-0'], []]],
    [
      'xpending s g',
      [
        1001,
        '1000-0',
        '2000-0',
        [
          ['c', '998'],
          ['d', '3'],
        ],
      ],
    ],
    ['xgroup delconsumer s g c', 998],
    ['xpending s g', [3, '1000-0', '1002-0', [['d', '3']]]],
  ]);
});
