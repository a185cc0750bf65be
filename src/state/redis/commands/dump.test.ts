import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compressedRun, length, listpack, payloadOf, payloadOfRows, time } from '#test/support/rdb.js';
import { checkSaved } from '#test/support/state/kv.js';
import {
  assertError,
  assertReplies,
  EPOCH_MS,
  lowerSettings,
  Redis,
} from '#test/support/state/redis/redis.js';

const VALUE = payloadOf('\0\x01v');
const members = Array.from({ length: 600 }, (_, at) => [`member:${at}`, String(at)]);
const stream = (rows: string): string =>
  payloadOfRows(
    'stream',
    rows.split('; ').map((row) => row.split(' ')),
  );
const GROUP = 'entry 1-0 f v; stream 1-0 1 0-0; group g 1-0 1; consumer g a 5 -1; delivered g a 1-0 7 2';

test('RESTORE sets the expiry, and replaces a key only if asked to', () => {
  assertReplies([
    ['dump k', null],
    [`restore k 5000 ${VALUE} idletime 3`, 'OK'],
    ['pttl k', 5_000],
    [`restore k 0 ${VALUE}`, new Error('BUSYKEY Target key name already exists.')],
    [`restore k ${EPOCH_MS + 99} ${VALUE} absttl replace`, 'OK'],
    ['pexpiretime k', EPOCH_MS + 99],
    [`restore k 0 ${VALUE} replace freq 255`, 'OK'],
    ['pttl k', -1],
    [`restore k 0 ${VALUE}x replace`, new Error('ERR DUMP payload version or checksum are wrong')],
    ['get k', 'v'],
    [`restore k 1 ${VALUE} replace absttl`, 'OK'],
    ['exists k', 0],
  ]);
});

test('DUMP uses the oldest version that loses nothing', () => {
  const redis = new Redis();
  const versions = ['xadd k 1-0 f v', 'xgroup create k g 0', 'xgroup createconsumer k g c'].map((line) =>
    ((redis.block([line, 'dump k']) as string[])[1] ?? '').at(-10)?.charCodeAt(0),
  );
  assert.deepEqual(versions, [9, 10, 11]);
});

test('an invalid payload changes nothing, even after its pages were spilled', () => {
  const redis = new Redis({ workingSetBytes: 8_192 });
  assert.equal(redis.call('restore', 'k', 0, stream(GROUP)), 'OK');
  const before = redis.stored;
  const payloads = [
    ...(['hash', 'zset'] as const).flatMap((type) => [
      payloadOfRows(type, [...members, ['member:300', '1']]),
      payloadOfRows(type, [['member:0', '1'], ...members]),
    ]),
    payloadOfRows('set', [['a'], ['a']]),
    payloadOfRows('list', []),
    payloadOfRows('zset', [...members, ['a', 'nan']]),
    payloadOf(`\x10${listpack('field without value')}`),
    payloadOf(`\x01${length(2n ** 60n)}\x01a`),
    payloadOf(`\0\xc3\x02${length(2 ** 31)}\0a`),
    payloadOf('\0\xc3\x02\x03\x20\0'),
    payloadOf(`\0${compressedRun(64_000)}`),
    payloadOf(`\x16\x02${`\x01a\x01x${time(2 * EPOCH_MS)}`.repeat(2)}`, 80),
    stream('entry 2-0 f v; entry 1-0 f v; stream 2-0 2 0-0'),
    stream('entry 2-0 f v; stream 1-0 1 0-0'),
    stream('entry 2-0 f v; stream 2-0 0 0-0'),
    stream('entry 2-0; stream 2-0 1 0-0'),
    stream(`${GROUP}; delivered g a 0-0 7 2`),
    stream(`${GROUP}; group g 0-0 0`),
    stream(`${GROUP}; group h 0-0 -2`),
    stream(`${GROUP}; consumer g a 5 5`),
    stream(`${GROUP}; consumer g b 5 5; delivered g b 1-0 7 2`),
  ];
  for (const payload of payloads)
    assertError(redis.call('restore', 'k', 0, payload, 'replace'), /^ERR Bad data format/);
  assert.deepEqual(redis.stored, before);
  checkSaved(redis.opened);
});

test('RESTORE limits the highest deleted id of a stream to its last id', () => {
  const redis = new Redis();
  assert.equal(redis.call('restore', 'k', 0, stream('entry 1-0 f v; stream 2-0 3 9-0')), 'OK');
  const info = redis.call('xinfo', 'stream', 'k') as unknown[];
  assert.equal(info[info.indexOf('max-deleted-entry-id') + 1], '2-0');
});

test('the limit for values applies to the elements, and not to the payload', () => {
  const redis = new Redis({ valueBytesMax: 100 });
  assert.equal(redis.call('restore', 'k', 0, payloadOfRows('hash', members)), 'OK');
  assert.equal(redis.call('hget', 'k', 'member:599'), '599');
  assertError(
    redis.call('restore', 'l', 0, payloadOf(`\x01\x01${compressedRun(1)}`)),
    /maximum allowed size/,
  );
});

test('the budget grows with the rows of a payload, but not through compression or repetition', (t) => {
  lowerSettings(t, { redisWorkMsBase: 1, redisReplyBytesMax: 5_000 });
  const redis = new Redis();
  assert.equal(redis.call('restore', 'k', 0, payloadOfRows('zset', members)), 'OK');
  assertError(redis.call('dump', 'k'), /redisReplyBytesMax/);
  assertError(
    redis.call('restore', 'l', 0, payloadOf(`\x01\x20${compressedRun(500).repeat(32)}`)),
    /redisWorkMsBase/,
  );
  const loop = "while true do redis.call('restore', 'l', 0, ARGV[1], 'replace') end";
  assertError(redis.call('eval', loop, 0, payloadOfRows('hash', members)), /redisWorkMsBase/);
});
