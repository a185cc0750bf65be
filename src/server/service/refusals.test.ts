import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../base/clock.ts';
import { silentLogger } from '../../base/logger.ts';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { Refusals } from './refusals.ts';

const caller = (user: string) => ({ user, clientName: '', protocol: 'redis', peer: { address: '' } });

test('every refusal is counted, and each limit is logged at most every ten seconds', () => {
  let nowMs = 0;
  const lines: object[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void lines.push(fields) };
  const refusals = new Refusals({ monotonicMs: () => nowMs } as Clock, logger);
  const request = { command: 'evalsha', key: 'redis/0/jobs' };
  for (; nowMs <= 10_000; nowMs += 2_500) refusals.record('redisWorkMsMax', caller('ada'), request);
  refusals.record('storageQuota', caller(''), request);
  assert.deepEqual(lines, [
    { limit: 'redisWorkMsMax', ...request, user: 'ada', refusals: 1 },
    { limit: 'redisWorkMsMax', ...request, user: 'ada', refusals: 4 },
    { limit: 'storageQuota', ...request, user: undefined, refusals: 1 },
  ]);
  assert.deepEqual([refusals.counts.get('redisWorkMsMax'), refusals.counts.get('watches')], [5, 0]);
  assert.equal(refusals.counts.has('redisTrackedKeysMax'), false);
});

test('every dropped subscriber is logged, and its limit is reported', () => {
  const lines: object[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void lines.push(fields) };
  const refusals = new Refusals({ monotonicMs: () => 0 } as Clock, logger);
  for (const user of ['ada', 'bob']) refusals.recordDroppedSubscriber('connectionBuffers', caller(user), 1);
  assert.deepEqual([lines.length, refusals.recent.map(({ limit }) => limit)], [2, ['connectionBuffers']]);
});

test('a limit is reported until ten minutes after its last refusal', () => {
  let nowMs = 0;
  const refusals = new Refusals({ monotonicMs: () => nowMs } as Clock, silentLogger);
  refusals.record('storageQuota', caller('ada'));
  for (; nowMs <= 1_000; nowMs += 1_000) refusals.record('redisWorkMsMax', caller('ada'), { key: 'secret' });
  nowMs = 600_000;
  assert.deepEqual(refusals.recent, [
    {
      limit: 'redisWorkMsMax',
      ageMs: 599_000,
      remedy:
        'shorten the script or split the command, because all other requests wait for it, or raise it with kvraft settings set redisWorkMsMax <value>',
    },
  ]);
});

test('CONFIG SET changes a limit on all servers, and only the server of the client records a refusal', async (t) => {
  const record = t.mock.method(Refusals.prototype, 'record');
  const { open } = await redisStage(t, 3);
  const [admin, redis] = [await open(0), await open(1)];
  const half = 'x'.repeat(600_000);
  await admin.expect(
    ['CONFIG SET redisWorkMsMax 1', /must be an integer from 500 to/],
    ['CONFIG SET redisReplyBytesMax 1MiB rediscommandbytesmax 1048576', '+OK'],
  );
  await redis.expect(['CONFIG GET redisReply*', '*2 $18 redisreplybytesmax $7 1048576']);
  await redis.expect([['SET', 'a', half], '+OK']);
  await redis.expect(['MGET a a', /redisReplyBytesMax is 1048576$/]);
  await redis.expect(
    ['MULTI', '+OK'],
    ['MGET a a', '+QUEUED'],
    ['INCR n', '+QUEUED'],
    ['EXEC', /redisReplyBytesMax/],
  );
  await redis.expect([['RPUSH', 'l', half, half], /\(redisCommandBytesMax\)$/]);
  for (const start of ['EVALSHA 0123 1 q', 'SETEX s', 'AUTH secret'])
    await redis.expect([[...start.split(' '), 'x'.repeat(1_048_576)], /exceeds the limit/]);
  await redis.expect([['GET', 'k'.repeat(10_000)], /exceeds the limit/]);
  assert.deepEqual(
    record.mock.calls.map(({ arguments: [limit, , what] }) => [limit, what?.command, what?.key?.slice(0, 9)]),
    [
      ['redisReplyBytesMax', 'mget', 'redis/0/a'],
      ['redisReplyBytesMax', 'multi mget', 'redis/0/a'],
      ['redisCommandBytesMax', 'rpush', 'redis/0/l'],
      ['redisCommandBytesMax', 'evalsha', 'redis/0/q'],
      ['redisCommandBytesMax', 'setex', 'redis/0/s'],
      ['redisCommandBytesMax', 'auth', undefined],
      ['keyBytesMax', 'get', 'redis/0/k'],
    ],
  );
});
