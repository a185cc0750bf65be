import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';

const calls = (name: string, count: number, rejected: number, failed: number): RegExp =>
  new RegExp(
    `cmdstat_${name}:calls=${count},usec=\\d+,usec_per_call=[\\d.]+,rejected_calls=${rejected},failed_calls=${failed} `,
  );

test('INFO counts the calls and errors of each command until CONFIG RESETSTAT', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(
    ['SET k v', '+OK'],
    ['INCR k', /^-ERR/],
    ['NOSUCH', /^-ERR/],
    ['LLEN k', /^-WRONGTYPE/],
    ['INCR n', ':1'],
    ['SUBSCRIBE c', /:1$/],
    ['GET k', /^-ERR Can't execute/],
    ['RESET', '+RESET'],
    ['INFO commandstats', calls('incr', 2, 0, 1)],
    ['INFO commandstats', calls('llen', 1, 0, 1)],
    ['INFO commandstats', calls('get', 0, 1, 0)],
    ['INFO commandstats', /cmdstat_set:calls=1,usec=[1-9]/],
    ['INFO', /total_error_replies:4 .* errorstat_ERR:count=3 errorstat_WRONGTYPE:count=1 /],
    ['CONFIG RESETSTAT', '+OK'],
    ['INFO stats errorstats', /total_error_replies:0 .*# Errorstats $/],
  );
});

test('INFO counts a blocked command once, and the keys that must exist', async (t) => {
  const { open } = await redisStage(t);
  const [redis, popper, reader] = [await open(), await open(), await open()];
  await redis.expect(['XGROUP CREATE s g $ MKSTREAM', '+OK']);
  popper.send('BLPOP l 0');
  reader.send('XREADGROUP GROUP g c BLOCK 0 STREAMS s >');
  await redis.until('INFO clients', /blocked_clients:2 /);
  await redis.expect(
    ['INFO clients', /total_blocking_keys:2 total_blocking_keys_on_nokey:1 /],
    ['DEL s', ':1'],
    ['LPUSH l x', ':1'],
  );
  assert.match(await reader.next(), /^-NOGROUP/);
  assert.match(await popper.next(), / x$/);
  await redis.expect(
    ['INFO clients', /total_blocking_keys_on_nokey:0 /],
    ['INFO commandstats', calls('blpop', 1, 0, 0)],
    ['INFO commandstats', calls('xreadgroup', 1, 0, 1)],
  );
});

test('INFO counts the stored scripts, and a limited number of their error codes', async (t) => {
  const redis = await (await redisStage(t)).open();
  const failWith = (text: string) =>
    [['EVAL', 'return redis.error_reply(ARGV[1])', '0', text], /^-/] as const;
  await redis.expect(
    failWith('secret text'),
    ...Array.from({ length: 200 }, (_, at) => failWith(`CODE${at} text`)),
    [['SCRIPT', 'LOAD', 'return 1'], /^\$40/],
    ['INFO', /number_of_cached_scripts:2 .*total_error_replies:201 .*Errorstats errorstat_ERR:count=1 /],
    ['INFO errorstats', /errorstat_CODE126:count=1 $/],
    ['SCRIPT FLUSH', '+OK'],
    ['INFO memory', /number_of_cached_scripts:0 /],
  );
});

test('INFO counts expiring keys, network bytes and watching clients', async (t) => {
  const redis = await (await redisStage(t)).open();
  await redis.expect(['PING', '+PONG']);
  await redis.expect(['INFO', /total_net_input_bytes:28 total_net_output_bytes:7 /]);
  await redis.expect(
    ['SET a 1', '+OK'],
    ['SET b 1 EX 900', '+OK'],
    ['WATCH a', '+OK'],
    [
      'INFO',
      /watching_clients:1 .* db0:keys=2,expires=1,avg_ttl=(8\d{5}|900000),keys_with_volatile_items=0 $/,
    ],
  );
});
