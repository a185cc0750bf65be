/** These rows compare `kvraft redis-server` with the one Valkey that it replaces. */
import { atLeast } from './load-rows.ts';
import { clientMetrics, measureClient } from './outside-client.ts';
import { queueRow } from './queue-rows.ts';
import { RANDOM, redisBenchmark, whyNoRedisBenchmark, type Traffic } from './redis-benchmark.ts';
import {
  fillKeys,
  fillOnce,
  fillSortedSet,
  GET,
  LPUSH,
  SET,
  SET_EX,
  value,
  ZADD,
  type Fill,
} from './redis-data.ts';
import type { Row } from './row.ts';

const KEYS = 50_000;

/** What all rows of a single server have in common. */
export const single = {
  systems: ['kvraft-single', 'valkey-alone'],
  peer: 'valkey-alone',
  group: 'goals',
  comparesVariants: true,
} as const;

const lone: Traffic = { connections: 1, pipeline: 1, keys: KEYS };
const pipelined: Traffic = { connections: 4, pipeline: 50, keys: KEYS };

const HGET = ['HGET', `hash:${RANDOM}`, 'data'];
const HSET = ['HSET', `hash:${RANDOM}`, 'data', value];

const fillHashes: Fill = (redis, numbers) =>
  Promise.all(
    numbers.map((number) => redis.hset(`hash:${number}`, 'id', number, 'state', 'new', 'data', value)),
  );

function commandRow(
  work: string,
  command: readonly string[],
  traffic: Traffic,
  bound: number,
  fill?: Fill,
): Row {
  const name = command[0]?.toLowerCase();
  const isRead = command === GET || command === HGET;
  return {
    ...single,
    id: traffic === lone ? `single-${name}` : `single-pipelined-${name}`,
    title: `one server: ${work}, ${traffic === lone ? 'one at a time' : 'pipelined'}`,
    systems: isRead ? [...single.systems, 'floor-reads'] : single.systems,
    keys: KEYS,
    whySkipped: whyNoRedisBenchmark,
    metrics: clientMetrics.filter(({ key }) => key !== 'followerCpuUs'),
    firstWarmUps: 2,
    goals: [atLeast(bound, 'valkey-alone', 'kvraft-single')],
    async measure(system, { measureMs }) {
      if (fill !== undefined) await fillOnce(system, fill, KEYS);
      const { perSecond, leaderCpuUs } = await measureClient(system, (port) =>
        redisBenchmark(port, command, traffic, measureMs),
      );
      return { values: { perSecond, leaderCpuUs } };
    },
  };
}

export const singleRows: readonly Row[] = [
  commandRow('GET', GET, lone, 0.6, fillKeys),
  commandRow('SET', SET, lone, 0.7, fillKeys),
  commandRow('GET', GET, pipelined, 0.3, fillKeys),
  commandRow('HGET', HGET, pipelined, 0.4, fillHashes),
  commandRow('SET with EX', SET_EX, pipelined, 0.3, fillKeys),
  commandRow('HSET of small hashes', HSET, pipelined, 0.3, fillHashes),
  commandRow('ZADD to one set', ZADD, pipelined, 0.22, fillSortedSet),
  {
    ...queueRow,
    ...single,
    ...{
      id: 'single-bullmq',
      title: `one server: ${queueRow.title}`,
      keys: KEYS,
      goals: [],
      firstWarmUps: 15,
    },
    metrics: queueRow.metrics.filter(({ key }) => !key.endsWith('FollowerCpuUs')),
  },
  // This row is last, because its list grows without limit.
  commandRow('LPUSH to one list', LPUSH, pipelined, 0.3),
];
