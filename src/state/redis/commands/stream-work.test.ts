import { test } from 'node:test';
import { assertError, Redis } from '#test/support/state/redis/redis.js';

const repeated = (text: string, count: number): string[] => Array<string>(count).fill(text);

test('arguments cannot repeat the work of a stream command without a limit', () => {
  const redis = new Redis();
  const settings = { redisWorkMsBase: 100, redisWorkMsMax: 100 };
  redis.client.do(redis.nowMs, { op: 'access', change: { action: 'set-settings', settings } });
  redis.block([
    ...repeated('xadd s * a 1', 2_000),
    ...Array.from({ length: 500 }, (_, at) => `xgroup create s g${at} 0`),
  ]);
  redis.call('xreadgroup', 'group', 'g0', 'c', 'streams', 's', '>');
  const streams = [...repeated('s', 2_000), ...repeated('>', 2_000)];
  assertError(
    redis.call('xreadgroup', 'group', 'g0', 'c', 'claim', 999_999, 'streams', ...streams),
    /redisWorkMs/,
  );
  assertError(redis.call('xdelex', 's', 'delref', 'ids', 10_000, ...repeated('1-1', 10_000)), /redisWorkMs/);
});
