import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  assertError,
  assertPagedReplies,
  assertReplies,
  Redis,
  type Parsed,
} from '#test/support/state/redis/redis.js';
import { largeCase } from '#test/support/full.js';

/** The value of a field in the first item of an XINFO reply. */
function infoField(reply: Parsed, name: string): Parsed | undefined {
  const [fields = []] = reply as Parsed[][];
  return fields[fields.indexOf(name) + 1];
}

test('the lag of a group counts only the entries that it can still read', () => {
  const redis = new Redis();
  const lag = (): Parsed | undefined => infoField(redis.call('xinfo', 'groups', 's'), 'lag');
  redis.block(['xgroup create s g 0 mkstream', ...[1, 2, 3, 4, 5].map((id) => `xadd s ${id} f v`)]);
  redis.block(['xreadgroup group g c count 1 streams s >', 'xtrim s maxlen 2']);
  assert.equal(lag(), 2);
  redis.block(['xreadgroup group g c count 1 streams s >']);
  assert.equal(lag(), 1);
  redis.call('xtrim', 's', 'maxlen', 0);
  assert.equal(lag(), 0);
});

test('XINFO GROUPS counts consumers without reading them', () => {
  const workMs = (consumers: number): number => {
    const redis = new Redis();
    const { machine } = redis.opened;
    const creations = Array.from({ length: consumers }, (_, at) => `xgroup createconsumer s g c${at}`);
    redis.block(['xgroup create s g 0 mkstream', ...creations]);
    const before = machine.replayMs;
    assert.equal(infoField(redis.call('xinfo', 'groups', 's'), 'consumers'), consumers);
    return machine.replayMs - before;
  };
  assert.ok(workMs(4_000) < 4 * workMs(200));
});

test('approximate trimming keeps an excess of less than 100 entries and 4 KiB', largeCase, () => {
  for (const [valueBytes, threshold, lengthMax] of [
    [1, 20, 119],
    [40, 20, 21],
    [40, 200, 219],
    [1_000, 200, 203],
    [5_000, 3, 3],
  ] as const) {
    const redis = new Redis();
    const add = `xadd s maxlen ~ ${threshold} * f ${'x'.repeat(valueBytes)}`;
    const lengths = Array.from({ length: threshold + 150 }, () => {
      redis.block([add]);
      return Number(redis.call('xlen', 's'));
    }).slice(threshold);
    assert.deepEqual([Math.min(...lengths), Math.max(...lengths)], [threshold, lengthMax], add.slice(0, 40));
  }
});

test('approximate trimming ends at the boundaries of nodes, which exact trimming does not move', () => {
  const redis = new Redis();
  const state = (): unknown[] =>
    ['length', 'radix-tree-keys'].map((name) => infoField([redis.call('xinfo', 'stream', 's')], name));
  redis.block(Array.from({ length: 350 }, () => 'xadd s * f v'));
  for (const [trim, length, nodes] of [
    ['maxlen 320', 320, 4],
    ['maxlen ~ 251', 320, 4],
    ['maxlen ~ 0 limit 69', 320, 4],
    ['maxlen ~ 200', 250, 3],
    ['maxlen ~ 1', 50, 1],
    ['maxlen ~ 0', 0, 0],
  ] as const) {
    redis.block([`xtrim s ${trim}`]);
    assert.deepEqual(state(), [length, nodes], trim);
  }
});

test('a waiting consumer is recorded as seen, but does not wake the others each time', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  const wait = (): Parsed => redis.call(...'xreadgroup group g c block 0 streams s >'.split(' '));
  redis.block(['xgroup create s g 0 mkstream', 'xgroup createconsumer s g c']);
  redis.nowMs += 10_000;
  wait();
  const { version } = machine;
  redis.nowMs += 100;
  wait();
  assert.equal(machine.version, version);
  assert.equal(infoField(redis.call('xinfo', 'consumers', 's', 'g'), 'idle'), 100);
});

test('an entry must fit into a log entry, although each of its values fits', () => {
  const fields = new Array<string>(18).fill('x'.repeat(1_000_000));
  assertError(new Redis().call('xadd', 's', '*', ...fields), /too large/);
});

test('XREAD with + returns the last entry, or waits for the next one', () => {
  const redis = new Redis();
  const read = 'xread block 0 streams s +'.split(' ');
  redis.block(['xadd s 1 f a', 'xadd s 2 f b', 'xadd s 3 f c', 'xdel s 3']);
  assert.deepEqual(redis.call(...read), [['s', [['2-0', ['f', 'b']]]]]);
  redis.call('xtrim', 's', 'maxlen', 0);
  assert.equal(redis.send({ commands: [read] }).blocked?.retry?.at(-1), '3-0');
});

test('ids only increase, and ranges can exclude their bounds', () => {
  assertReplies([
    ['xadd s nomkstream 1 f v', null],
    ['xadd s 0-0 f v', new Error('ERR The ID specified in XADD must be greater than 0-0')],
    ['xadd s 1-1 a 1', '1-1'],
    ['xadd s 1-* b 2', '1-2'],
    [
      'xadd s 1-2 c 3',
      new Error('ERR The ID specified in XADD is equal or smaller than the target stream top item'),
    ],
    ['xadd s 5 c 3', '5-0'],
    ['xrange s (1-1 + count 1', [['1-2', ['b', '2']]]],
    ['xrevrange s + - count 1', [['5-0', ['c', '3']]]],
    ['xread streams s 1-2', [['s', [['5-0', ['c', '3']]]]]],
    ['xdel s 5 9', 1],
    [
      'xadd s 4 d 4',
      new Error('ERR The ID specified in XADD is equal or smaller than the target stream top item'),
    ],
    ['xtrim s minid 1-2', 1],
    ['xtrim s maxlen 0', 1],
    ['xlen s', 0],
    ['exists s', 1],
  ]);
});

test('a large stream is read and trimmed across its pages', () => {
  assertPagedReplies([
    ["eval for\ti=1,2000\tdo\tredis.call('xadd','s',i,'f',i)end 0", null],
    [
      'xrange s 63 65',
      [
        ['63-0', ['f', '63']],
        ['64-0', ['f', '64']],
        ['65-0', ['f', '65']],
      ],
    ],
    ['xdel s 1000*(#)', 999],
    ['xrange s - + count 1', [['1000-0', ['f', '1000']]]],
    ['xtrim s minid 1200', 200],
    [
      'xrevrange s 1201 -',
      [
        ['1201-0', ['f', '1201']],
        ['1200-0', ['f', '1200']],
      ],
    ],
    ['xtrim s maxlen 700', 101],
    ['xlen s', 700],
  ]);
});
