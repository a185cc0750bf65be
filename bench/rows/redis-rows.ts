/** These rows drive kvraft's Redis port and Valkey with redis-benchmark. */
import { randomBytes, randomInt } from 'node:crypto';
import { Redis } from 'ioredis';
import type { System } from '../systems/system.ts';
import { atLeast } from './load-rows.ts';
import { clientMetrics, leaderPort, measureClient } from './outside-client.ts';
import { CONNECTIONS, RANDOM, redisBenchmark, whyNoRedisBenchmark } from './redis-benchmark.ts';
import type { Row } from './row.ts';
import { standard } from './standard.ts';

/** The number of keys or elements that one step of a fill creates. */
const FILL_STEP = 500;
/** No key expires during a run. */
const TTL_SECONDS = 86_400;

const value = randomBytes(0.75 * standard.valueBytes).toString('base64');

/** Creates the keys or elements with these numbers. */
type Fill = (redis: Redis, numbers: readonly string[]) => Promise<unknown>;

const fillKeys: Fill = (redis, numbers) =>
  Promise.all(numbers.map((number) => redis.set(`key:${number}`, value, 'EX', TTL_SECONDS)));
const fillHash: Fill = (redis, numbers) =>
  redis.hset('hash', ...numbers.flatMap((number) => [`field:${number}`, value]));
const fillSortedSet: Fill = (redis, numbers) =>
  redis.zadd('zset', ...numbers.flatMap((number) => [randomInt(standard.keys), `element:${number}`]));

const fillsDone = new WeakMap<System, readonly Fill[]>();

/** Creates everything that `RANDOM` can name, so that a faster system does not work on more data than a slower one. */
async function fillOnce(system: System, fill: Fill): Promise<void> {
  const done = fillsDone.get(system) ?? [];
  if (done.includes(fill)) return;
  const redis = new Redis({ host: '127.0.0.1', port: await leaderPort(system), retryStrategy: null });
  const digits = (number: number): string => String(number).padStart(RANDOM.length, '0');
  try {
    for (let first = 0; first < standard.keys; first += FILL_STEP)
      await fill(
        redis,
        Array.from({ length: FILL_STEP }, (_, i) => digits(first + i)),
      );
  } finally {
    redis.disconnect();
  }
  fillsDone.set(system, [...done, fill]);
}

function redisRow(work: string, command: readonly string[], bound: number, fill?: Fill): Row {
  return {
    id: `redis-${command[0]?.toLowerCase()}`,
    title: `${work}, ${CONNECTIONS} connections`,
    ...{ systems: ['kvraft-redis', 'valkey'], keys: standard.keys, group: 'goals' },
    whySkipped: whyNoRedisBenchmark,
    metrics: clientMetrics,
    firstWarmUps: 5,
    goals: [atLeast(bound, 'valkey', 'kvraft-redis')],
    async measure(system, { warmUpMs, measureMs }) {
      if (fill !== undefined) await fillOnce(system, fill);
      await redisBenchmark(await leaderPort(system), command, warmUpMs);
      // Reads cause no background work, so a shorter measurement is as accurate.
      const ms = command[0] === 'GET' ? measureMs / 3 : measureMs;
      return { values: await measureClient(system, (port) => redisBenchmark(port, command, ms)) };
    },
  };
}

export const redisRows: readonly Row[] = [
  redisRow('SET with EX', ['SET', `key:${RANDOM}`, value, 'EX', String(TTL_SECONDS)], 0.6, fillKeys),
  redisRow('GET', ['GET', `key:${RANDOM}`], 0.5, fillKeys),
  redisRow('HSET', ['HSET', 'hash', `field:${RANDOM}`, value], 0.45, fillHash),
  redisRow('ZADD', ['ZADD', 'zset', RANDOM, `element:${RANDOM}`], 0.45, fillSortedSet),
  redisRow('LPUSH', ['LPUSH', 'list', value], 0.6),
];
