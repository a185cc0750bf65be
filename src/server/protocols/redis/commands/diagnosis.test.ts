import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';

test('SLOWLOG shortens commands as Redis does, and follows its settings', async (t) => {
  const client = await (await redisStage(t)).open();
  const elements = Array.from({ length: 40 }, (_, at) => String(at + 1));
  await client.expect(
    ['CONFIG GET slowlog-log-slower-than', '*2 $23 slowlog-log-slower-than $5 10000'],
    ['CONFIG SET slowlog-max-len x', /couldn't be parsed into an integer$/],
    ['CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2', '+OK'],
    [['RPUSH', 'x'.repeat(200), ...elements], ':40'],
    [
      'SLOWLOG GET',
      /^\*2 \*6 :\d+ :\d+ :\d+ \*32 .*x\.\.\. \(72 more bytes\) .* 29 \$23 \.\.\. \(11 more arguments\) /,
    ],
    ['GET sess:0123456789', '$-1'],
    ['SLOWLOG GET', / GET \$14 sess:012345\.\.\. /],
    ['INFO keyspace', /db0:keys=1/],
    ['SLOWLOG GET', /^(?!.*dbsize).* info /],
    ['SLOWLOG LEN', ':2'],
    ['CONFIG SET slowlog-log-slower-than -1', '+OK'],
    ['SLOWLOG RESET', '+OK'],
    ['SLOWLOG GET', '*0'],
    ['SLOWLOG GET -2', '-ERR count should be greater than or equal to -1'],
    ['SLOWLOG HELP', /GET \+LEN \+RESET \+HELP$/],
    ['LATENCY HISTOGRAM rpush nosuch', /^\*2 \$5 rpush \*4 \$5 calls :1 \$14 histogram_usec \*2 :\d+ :1$/],
    ['LATENCY HISTORY nosuch', '*0'],
    ['CONFIG SET latency-monitor-threshold 0', '+OK'],
    ['LATENCY RESET', /^:[01]$/],
    ['LATENCY LATEST', '*0'],
    ['LATENCY DOCTOR', /monitoring is disabled/],
  );
});

test('MONITOR quotes arguments, hides credentials and administrative commands, and ends with RESET', async (t) => {
  const { open } = await redisStage(t);
  const [monitor, client] = [await open(), await open()];
  assert.equal(await monitor.call('MONITOR'), '+OK');
  for (const command of [
    'HELLO 2 AUTH default secret SETNAME n',
    'HELLO 2 secret',
    'CLIENT LIST',
    'SELECT 1',
    ['SET', 'a"b', 'x\n\xff y'],
  ])
    await client.call(command);
  for (const wanted of [
    /^\+\d+\.\d{6} \[0 127\.0\.0\.1:\d+\] "HELLO" "2" "AUTH" "\(redacted\)" "\(redacted\)" "SETNAME" "n"$/,
    /"HELLO" "2" "\(redacted\)"$/,
    /"SELECT" "1"$/,
    /\[1 .*\] "SET" "a\\"b" "x\\n\\xff y"$/,
  ])
    assert.match(await monitor.next(), wanted);
  assert.match(await client.call('CLIENT LIST'), / flags=O /);
  assert.equal(await monitor.call('RESET'), '+RESET');
  assert.doesNotMatch(await client.call('CLIENT LIST'), / flags=O /);
});
