/** These rows drive kvraft's Redis port and Valkey with redis-benchmark. */
import { atLeast } from './load-rows.ts';
import { clientMetrics, leaderPort, measureClient } from './outside-client.ts';
import { RANDOM, redisBenchmark, whyNoRedisBenchmark, type Traffic } from './redis-benchmark.ts';
import {
  fillKeys,
  fillOnce,
  fillSortedSet,
  GET,
  LPUSH,
  SET_EX,
  value,
  ZADD,
  type Fill,
} from './redis-data.ts';
import type { Row } from './row.ts';
import { standard } from './standard.ts';

const traffic: Traffic = { connections: 50, pipeline: 1, keys: standard.keys };

const fillHash: Fill = (redis, numbers) =>
  redis.hset('hash', ...numbers.flatMap((number) => [`field:${number}`, value]));

function redisRow(work: string, command: readonly string[], bound: number, fill?: Fill): Row {
  return {
    id: `redis-${command[0]?.toLowerCase()}`,
    title: `${work}, ${traffic.connections} connections`,
    ...{ systems: ['kvraft-redis', 'valkey'], keys: standard.keys, group: 'goals' },
    whySkipped: whyNoRedisBenchmark,
    metrics: clientMetrics,
    firstWarmUps: 5,
    goals: [atLeast(bound, 'valkey', 'kvraft-redis')],
    async measure(system, { warmUpMs, measureMs }) {
      if (fill !== undefined) await fillOnce(system, fill, traffic.keys);
      await redisBenchmark(await leaderPort(system), command, traffic, warmUpMs);
      // Reads cause no background work, so a shorter measurement is as accurate.
      const ms = command[0] === 'GET' ? measureMs / 3 : measureMs;
      return { values: await measureClient(system, (port) => redisBenchmark(port, command, traffic, ms)) };
    },
  };
}

export const redisRows: readonly Row[] = [
  redisRow('SET with EX', SET_EX, 0.6, fillKeys),
  redisRow('GET', GET, 0.5, fillKeys),
  redisRow('HSET', ['HSET', 'hash', `field:${RANDOM}`, value], 0.45, fillHash),
  redisRow('ZADD', ZADD, 0.45, fillSortedSet),
  redisRow('LPUSH', LPUSH, 0.6),
];
