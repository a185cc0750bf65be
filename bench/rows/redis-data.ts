/** The data and the commands that the rows of redis-benchmark share. */
import { randomBytes, randomInt } from 'node:crypto';
import { Redis } from 'ioredis';
import type { System } from '../systems/system.ts';
import { leaderPort } from './outside-client.ts';
import { RANDOM } from './redis-benchmark.ts';
import { standard } from './standard.ts';

/** The number of keys or elements that one step of a fill creates. */
const FILL_STEP = 500;
/** No key expires during a run. */
const TTL_SECONDS = 86_400;

export const value = randomBytes(0.75 * standard.valueBytes).toString('base64');

export const GET = ['GET', `key:${RANDOM}`];
export const SET = ['SET', `key:${RANDOM}`, value];
export const SET_EX = [...SET, 'EX', String(TTL_SECONDS)];
export const LPUSH = ['LPUSH', 'list', value];
export const ZADD = ['ZADD', 'zset', RANDOM, `element:${RANDOM}`];

/** Creates the keys or elements with these numbers, out of `keys` in all. */
export type Fill = (redis: Redis, numbers: readonly string[], keys: number) => Promise<unknown>;

export const fillKeys: Fill = (redis, numbers) =>
  Promise.all(numbers.map((number) => redis.set(`key:${number}`, value, 'EX', TTL_SECONDS)));

export const fillSortedSet: Fill = (redis, numbers, keys) =>
  redis.zadd('zset', ...numbers.flatMap((number) => [randomInt(keys), `element:${number}`]));

const fillsDone = new WeakMap<System, readonly Fill[]>();

/** Creates everything that `RANDOM` can name, so that a faster system does not work on more data than a slower one. */
export async function fillOnce(system: System, fill: Fill, keys: number): Promise<void> {
  const done = fillsDone.get(system) ?? [];
  if (done.includes(fill)) return;
  const port = await leaderPort(system);
  // The floor has no INFO, which the ready check sends.
  const redis = new Redis({ host: '127.0.0.1', port, retryStrategy: null, enableReadyCheck: false });
  const digits = (number: number): string => String(number).padStart(RANDOM.length, '0');
  try {
    for (let first = 0; first < keys; first += FILL_STEP) {
      const numbers = Array.from({ length: FILL_STEP }, (_, i) => digits(first + i));
      await fill(redis, numbers, keys);
    }
  } finally {
    redis.disconnect();
  }
  fillsDone.set(system, [...done, fill]);
}
