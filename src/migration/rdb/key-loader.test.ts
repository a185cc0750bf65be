import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { compressedRun, fileOf, itemsOf, length, payloadOfRows, recordOf, time } from '#test/support/rdb.js';
import { EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import { textOf } from '../../base/byte-strings.ts';
import { parseAnswer, type RedisReply, type Send } from '../../api/collections/commands.ts';
import { KvraftError } from '../../common/errors.ts';
import { silentReporter } from '../../common/reporter.ts';
import { SourceProgress } from '../progress.ts';
import { KeyLoader } from './key-loader.ts';

/** Returns the number of requests, and the most that were in flight. */
async function load(
  redis: Redis,
  records: string,
  deniesRestore = false,
): Promise<[requests: number, concurrent: number]> {
  let [requests, inFlight, concurrent] = [0, 0, 0];
  const send: Send = async (database, commands) => {
    requests++;
    concurrent = Math.max(concurrent, ++inFlight);
    await nextTurn();
    inFlight--;
    if (deniesRestore && commands.some(([name]) => name === 'RESTORE'))
      throw new KvraftError('PERMISSION_DENIED', 'a role denies RESTORE');
    return parseAnswer(
      textOf(redis.send({ database, commands, watched: [] }).value as Uint8Array),
    ) as RedisReply[];
  };
  await using loader = new KeyLoader(send, new SourceProgress(silentReporter, '', 'bytes', 0));
  await loader.add(itemsOf([fileOf(records)]));
  await loader.finish();
  return [requests, concurrent];
}

/** A list of several parts, with `middle` in the second. */
const largeList = (middle: string): string =>
  recordOf(`\x01${length(1_201)}${'\x01a'.repeat(600)}${middle}${'\x01a'.repeat(600)}`);

test('small keys share requests, of which a few are in flight', async () => {
  assert.deepEqual(await load(new Redis(), recordOf('\0\x01v').repeat(6_000)), [6, 4]);
});

test('a large collection replaces its key and gets its expiry time, even one in the past', async () => {
  const redis = new Redis();
  redis.call('set', 'k', 'old');
  await load(redis, `\xfc${time(EPOCH_MS + 99)}${largeList('\x01m')}`);
  assert.deepEqual(redis.block(['keys *', 'lindex k 600', 'pexpiretime k']), [['k'], 'm', EPOCH_MS + 99]);
  await load(redis, `\xfc${time(5)}${largeList('\x01m')}`);
  assert.equal(redis.call('dbsize'), 0);
});

test('a collection that is skipped or refused halfway leaves the old key and nothing else', async () => {
  const redis = new Redis({ valueBytesMax: 100 });
  redis.call('set', 'k', 'old');
  await load(redis, largeList(compressedRun(64_000)));
  for (const records of [largeList(compressedRun(1)), recordOf(`\0${compressedRun(1)}`)])
    await assert.rejects(load(redis, records), /maximum allowed size.*key "k" of database 0/);
  assert.deepEqual(redis.block(['keys *', 'get k']), [['k'], 'old']);
});

test('a user who cannot run RESTORE loads the same stream, with its deleted pending entries', async () => {
  const now = EPOCH_MS + 1;
  const rows = [
    'entry 2-0 f v',
    'entry 4-0 f v',
    'stream 5-0 9 3-0',
    'group g 3-0 3',
    `consumer g c ${now} ${now}`,
  ];
  rows.push(...[1, 2, 3].map((id) => `delivered g c ${id}-0 ${now - id} ${id}`));
  const record = recordOf(
    payloadOfRows(
      'stream',
      rows.map((row) => row.split(' ')),
    ).slice(0, -10),
  );
  const [denied, allowed] = [new Redis(), new Redis()];
  for (const redis of [denied, allowed]) await load(redis, record, redis === denied);
  const reads = ['keys *', 'xinfo stream k full'];
  assert.deepEqual(denied.block(reads), allowed.block(reads));
  assert.deepEqual(denied.call('xpending', 'k', 'g'), [3, '1-0', '3-0', [['c', '3']]]);
});
