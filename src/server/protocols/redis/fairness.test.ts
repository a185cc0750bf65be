/** One client's requests do not take what others need. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { largeCase } from '#test/support/full.js';

test('a short read overtakes the long reads of other clients', largeCase, async (t) => {
  const { open } = await redisStage(t);
  const bystander = await open();
  await bystander.expect([['EVAL', "for i=1,4000 do redis.call('set','k'..i,'v') end", '0'], '$-1']);
  const readers = await Promise.all(Array.from({ length: 12 }, () => open()));
  let answered = 0;
  const replies = readers.map(async (reader) => {
    await reader.expect(['KEYS *none', '*0']);
    answered++;
  });
  await Promise.race(replies);
  await bystander.expect(['GET k1', '$1 v']);
  assert.ok(answered < readers.length, 'some long reads were still waiting');
  await Promise.all(replies);
});

test('rate quotas count scans, and the keys that a script does not declare', async (t) => {
  const stage = await redisStage(t);
  const { quotas } = await stage.cluster.client();
  await quotas.set('redis/0/team:', { requests: 0 });
  const [redis, other] = [await stage.open(), await stage.open()];
  const refused = /allows 0 requests per second/;
  const script = (key: string): string[] => ['EVAL', `return redis.call('exists', '${key}')`, '0'];
  await redis.expect(
    ['KEYS team:*', refused],
    ['KEYS t*', refused],
    ['SCAN 0', refused],
    ['SCAN 0 COUNT 5 MATCH team:a*', refused],
    ['RANDOMKEY', refused],
    ['KEYS other*', '*0'],
    ['SCAN 0 MATCH other*', '*2 $1 0 *0'],
    [script('other'), ':0'],
    [script('team:a'), ':0'],
  );
  await redis.expect([script('team:a'), refused]);
  await other.expect([script('other'), ':0']);
  await quotas.set('redis/0/team:', { requests: 1_000 });
  await redis.expect([script('team:a'), ':0']);
});

test('empty elements count towards a byte quota', async (t) => {
  const stage = await redisStage(t);
  await (await stage.cluster.client()).quotas.set('redis/0/', { bytes: 1_000 });
  const redis = await stage.open();
  const push = ['RPUSH', 'list', ...new Array<string>(600).fill('')];
  await redis.expect([push, ':600'], [push, /^-OOM/], ['LPOP list', '$0 ']);
});
