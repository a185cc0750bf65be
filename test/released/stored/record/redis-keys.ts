import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { textOf, type RedisConnection } from '../../interfaces/redis-connection.ts';
import { DATABASES } from '../redis-keys.ts';
import { LONG_MS } from './save.ts';

type Words = readonly (string | number)[];

const ALL_BYTES = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte));
/** A collection of this size has its elements in pages. */
const LARGE = 600;
/** A tree with elements of this size has three levels at that count, and some of its pages are in value files. */
const WIDE_BYTES = 1_500;

/** Runs a command that must succeed, and returns its reply if that is a scalar. */
export async function run(redis: RedisConnection, ...words: Words): Promise<string> {
  const reply = await redis.ask(...words);
  if (typeof reply !== 'string') return '';
  assert.doesNotMatch(reply, /^-/, words.slice(0, 2).join(' '));
  return textOf(reply);
}

/** Writes keys of all types, with small and large collections. Their names start with `prefix`. */
export async function putRedisKeys(redis: RedisConnection, prefix: string): Promise<void> {
  const [first = 0, last = 0] = DATABASES;
  await run(redis, 'SELECT', first);
  await run(redis, 'SET', `${prefix}string`, ALL_BYTES, 'PX', LONG_MS);
  await run(redis, 'SETRANGE', `${prefix}large string`, 5_000, 'end');
  await run(redis, 'INCRBY', `${prefix}\0\xff counter`, '9007199254740993');
  await putCollections(redis, `${prefix}small `, ['', 'a', '12', '\0\xff', 'e']);
  const elements = Array.from({ length: LARGE }, (_, i) => (i % 50 === 0 ? ALL_BYTES.repeat(20) : '') + i);
  await putCollections(redis, `${prefix}large `, elements);
  const wide = elements.map((_, i) => `${i}`.padEnd(WIDE_BYTES, '.'));
  await run(redis, 'RPUSH', `${prefix}wide list`, ...wide);
  await run(redis, 'PEXPIRE', `${prefix}small set`, LONG_MS);
  await run(redis, 'PEXPIRE', `${prefix}large hash`, LONG_MS);
  await run(redis, 'XGROUP', 'CREATE', `${prefix}empty stream`, 'group', '$', 'MKSTREAM');
  await run(redis, 'COPY', `${prefix}large zset`, `${prefix}copy`);
  await run(redis, 'RENAME', `${prefix}copy`, `${prefix}moved`);
  await run(redis, 'MOVE', `${prefix}moved`, last);
}

/** Writes the kinds of keys that release 4 added. Their names start with `prefix`. */
export async function putLaterRedisKeys(redis: RedisConnection, prefix: string): Promise<void> {
  const numbers = Array.from({ length: 4_000 }, (_, i) => i);
  const longKey = (bytes: number): string => `${prefix}long key `.padEnd(bytes, '.');
  const commands: readonly Words[] = [
    ['SELECT', 0],
    ['SET', `${prefix}relative`, 'a', 'PX', LONG_MS],
    ['SET', `${prefix}absolute`, 'a', 'PXAT', Date.now() + LONG_MS],
    // The store cuts these into two, three and five chunks, and they share the first ones.
    ['SET', longKey(2_000), 'a'],
    ['HSET', longKey(4_000), 'field', 'a'],
    ['SET', longKey(8_192), 'a', 'PX', LONG_MS],
    ['SET', `${prefix}paged string`, ALL_BYTES.repeat(40)],
    ['APPEND', `${prefix}paged string`, 'appended'],
    // This leaves pages of only zeros, which are not stored.
    ['SETRANGE', `${prefix}paged string`, 30_000, 'end'],
    ['SETBIT', `${prefix}paged string`, 8 * 5_000, 0],
    ['PFADD', `${prefix}sparse sketch`, 'a', 'b', 'c'],
    ['PFADD', `${prefix}dense sketch`, ...numbers],
    ['GEOADD', `${prefix}places`, 10.75, 59.91, 'Oslo', -77.04, -12.05, 'Lima'],
    ['RPUSH', `${prefix}trimmed list`, ...numbers.slice(0, LARGE).map((i) => (i % 2 === 0 ? '' : i))],
    ['LTRIM', `${prefix}trimmed list`, 200, -100],
  ];
  for (const words of commands) await run(redis, ...words);
  await run(redis, 'RESTORE', `${prefix}restored`, 0, await run(redis, 'DUMP', `${prefix}places`));
}

/** Writes the kinds of data that release 6 added: hashes whose fields expire at this time, and a library of functions. */
export async function putFieldsAndLibrary(
  redis: RedisConnection,
  prefix: string,
  timeMs = Date.now() + LONG_MS,
): Promise<void> {
  const name = `library_${prefix.replaceAll(/\W/g, '')}`;
  const callback = `function(_, args) return {'${name}', args[1]} end`;
  const code = `redis.register_function{function_name = '${name}', flags = {'no-writes'}, callback = ${callback}}`;
  const fields = Array.from({ length: LARGE }, (_, i) => `field ${i}`);
  const expiring = fields.filter((_, i) => i % 3 === 0);
  const commands: readonly Words[] = [
    ['SELECT', 0],
    ['HSETEX', `${prefix}all fields expire`, 'PX', timeMs - Date.now(), 'FIELDS', 2, 'a', 1, 'b', 2],
    ['HSET', `${prefix}some fields expire`, ...fields.flatMap((field) => [field, field])],
    ['HPEXPIREAT', `${prefix}some fields expire`, timeMs, 'FIELDS', expiring.length, ...expiring],
    ['FUNCTION', 'LOAD', `#!lua name=${name}\n${code}`],
  ];
  for (const words of commands) await run(redis, ...words);
}

export async function putCollections(
  redis: RedisConnection,
  prefix: string,
  elements: readonly string[],
): Promise<void> {
  const [, removed = ''] = elements;
  const score = (i: number): string | number => ['-inf', 0, 'inf', '1e300'][i] ?? (i % 97) / 7 - 3;
  const stream = `${prefix}stream`;
  const commands: readonly Words[] = [
    ['HSET', `${prefix}hash`, ...elements.flatMap((field, i) => [field, `value ${i}`])],
    ['HDEL', `${prefix}hash`, removed],
    ['RPUSH', `${prefix}list`, ...elements],
    ['LINSERT', `${prefix}list`, 'AFTER', removed, 'inserted'],
    ['LPOP', `${prefix}list`],
    ['SADD', `${prefix}set`, ...elements],
    ['SPOP', `${prefix}set`],
    ['ZADD', `${prefix}zset`, ...elements.flatMap((member, i) => [score(i), member])],
    ['ZREM', `${prefix}zset`, removed],
    ...elements.map((value, i) => ['XADD', stream, `${i + 1}-1`, 'field', value, `other ${i % 2}`, i]),
    ['XADD', stream, '*', 'id', 'generated'],
    ['XGROUP', 'CREATE', stream, 'workers', 0],
    ['XGROUP', 'CREATE', stream, 'late', '$'],
    ['XGROUP', 'CREATECONSUMER', stream, 'workers', 'idle'],
    ['XREADGROUP', 'GROUP', 'workers', 'ada', 'COUNT', elements.length - 1, 'STREAMS', stream, '>'],
    ['XACK', stream, 'workers', '2-1'],
    ['XCLAIM', stream, 'workers', 'bob', 0, '3-1', 'RETRYCOUNT', 5],
    // Both leave pending entries that no longer exist.
    ['XDEL', stream, '4-1'],
    ['XTRIM', stream, 'MINID', 2],
  ];
  await run(redis, 'MULTI');
  for (const words of commands) await run(redis, ...words);
  assert.doesNotMatch(JSON.stringify(await redis.ask('EXEC')), /"-[A-Z]/);
}

/** Stores read-only scripts: a loaded one, an evaluated one, and a large one with flags. Returns their SHA-1s. */
export async function putScripts(redis: RedisConnection, name: string): Promise<string[]> {
  const source = (kind: string): string => `return {"${name}", "${kind}", ARGV[1]}`;
  const large = `#!lua flags=no-writes\n--${'.'.repeat(2_000)}\n${source('large')}`;
  await run(redis, 'EVAL', source('evaluated'), 0);
  return [
    await run(redis, 'SCRIPT', 'LOAD', source('loaded')),
    await run(redis, 'SCRIPT', 'LOAD', large),
    createHash('sha1').update(source('evaluated')).digest('hex'),
  ];
}
