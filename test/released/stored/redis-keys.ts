/** Reads and rewrites all Redis keys through the Redis port. */
import assert from 'node:assert/strict';
import {
  itemsOf,
  pairsOf,
  textOf,
  type RedisConnection,
  type Reply,
} from '../interfaces/redis-connection.ts';
import { sha256, shown } from './shown.ts';

/** The databases that are compared. */
export const DATABASES = [0, 15];
/** From release 6, this one is compared too if the cluster has it. */
export const FURTHER_DATABASE = 100;
/** Precedes the name of a library in a description. */
export const LIBRARY = 'library ';
const DAY_MS = 86_400_000;
/** A server in another process runs at today's time, so its data can only have TTLs that stay above this. */
const FIELD_DAYS_MAX = 365;
const ALL = 100_000;
/** Longer names are abbreviated. */
const NAME_CHARS_MAX = 300;

type Reader = (redis: RedisConnection, key: string) => Promise<unknown>;

const textsOf = (reply: Reply): string[] => itemsOf(reply).map(textOf);

function pick(reply: Reply, ...names: readonly string[]): unknown[] {
  const fields = new Map(pairsOf(reply));
  return names.map((name) => fields.get(name));
}

/** Each reader both scans a collection and looks up its elements, because these use different parts of its trees. */
const readers: Readonly<Record<string, Reader>> = {
  string: (redis, key) => redis.ask('GET', key),
  async hash(redis, key) {
    const fields = textsOf(await redis.ask('HKEYS', key)).sort();
    const parts = [fields, await redis.ask('HMGET', key, ...fields)];
    // A cluster before release 6 returns an error.
    const ttls = await redis.ask('HPTTL', key, 'FIELDS', fields.length, ...fields);
    const days = (typeof ttls === 'string' ? [] : textsOf(ttls).map(Number)).map((ms) =>
      ms < 0 ? null : Math.min(Math.round(ms / DAY_MS), FIELD_DAYS_MAX),
    );
    return days.some((each) => each !== null) ? [...parts, days] : parts;
  },
  async list(redis, key) {
    const items = itemsOf(await redis.ask('LRANGE', key, 0, -1));
    return [items, await redis.ask('LINDEX', key, items.length >> 1)];
  },
  async set(redis, key) {
    const members = textsOf(await redis.ask('SMEMBERS', key)).sort();
    return [members, await redis.ask('SMISMEMBER', key, ...members)];
  },
  async zset(redis, key) {
    const members = textsOf(await redis.ask('ZRANGE', key, 0, -1));
    const rank = await redis.ask('ZRANK', key, members[members.length >> 1] ?? '');
    return [members, rank, await redis.ask('ZMSCORE', key, ...members)];
  },
  async stream(redis, key) {
    const info = await redis.ask('XINFO', 'STREAM', key);
    const parts = [
      pick(info, 'length', 'last-generated-id', 'max-deleted-entry-id', 'entries-added'),
      await redis.ask('XRANGE', key, '-', '+'),
    ];
    for (const group of itemsOf(await redis.ask('XINFO', 'GROUPS', key))) {
      const name = textOf(new Map(pairsOf(group)).get('name'));
      // The third item of a pending entry is its idle time.
      const pending = async (...consumer: readonly string[]): Promise<unknown[]> =>
        itemsOf(await redis.ask('XPENDING', key, name, '-', '+', ALL, ...consumer)).map((entry) =>
          itemsOf(entry).toSpliced(2, 1),
        );
      parts.push(pick(group, 'name', 'last-delivered-id', 'entries-read'), await pending());
      for (const consumer of itemsOf(await redis.ask('XINFO', 'CONSUMERS', key, name))) {
        const consumerName = textOf(new Map(pairsOf(consumer)).get('name'));
        parts.push([consumerName, await pending(consumerName)]);
      }
    }
    return parts;
  },
};

/** Yields each key with its database selected. */
async function* keysOf(redis: RedisConnection): AsyncGenerator<{ db: number; key: string; type: string }> {
  for (const db of [FURTHER_DATABASE, ...DATABASES]) {
    if ((await redis.ask('SELECT', db)) !== '+OK' && db === FURTHER_DATABASE) continue;
    const keys = textsOf(await redis.ask('KEYS', '*')).sort();
    assert.equal(await redis.ask('DBSIZE'), `:${keys.length}`);
    for (const key of keys) yield { db, key, type: textOf(await redis.ask('TYPE', key)) };
  }
}

/** The type, the TTL in days and the contents of each key, and the libraries of functions. */
export async function describeRedis(redis: RedisConnection): Promise<object> {
  const described: Record<string, object> = {};
  for await (const { db, key, type } of keysOf(redis)) {
    const ttlMs = Number(textOf(await redis.ask('PTTL', key)));
    const contents = shown(Buffer.from(JSON.stringify(await readers[type]?.(redis, key))));
    const name = key.length > NAME_CHARS_MAX ? `${key.slice(0, 30)}… ${sha256(key)}` : key;
    described[`${db}/${name}`] = { type, days: ttlMs < 0 ? null : Math.round(ttlMs / DAY_MS), contents };
  }
  const libraries = await redis.ask('FUNCTION', 'LIST', 'WITHCODE');
  for (const library of typeof libraries === 'string' ? [] : itemsOf(libraries)) {
    const [name, code] = pick(library, 'library_name', 'library_code').map((each) => textOf(each as Reply));
    // Each recorded library has a function with its name.
    described[`${LIBRARY}${name}`] = { code, result: await redis.ask('FCALL_RO', name ?? '', 0, 'argument') };
  }
  return described;
}

const NEW = 'written since';

/** Two commands that add an element to a collection and remove it again. */
const changes: Readonly<Record<string, (key: string) => readonly (readonly string[])[]>> = {
  hash: (key) => [
    ['HSET', key, NEW, 'a'],
    ['HDEL', key, NEW],
  ],
  list: (key) => [
    ['LPUSH', key, NEW],
    ['LREM', key, '1', NEW],
  ],
  set: (key) => [
    ['SADD', key, NEW],
    ['SREM', key, NEW],
  ],
  zset: (key) => [
    ['ZADD', key, '7', NEW],
    ['ZREM', key, NEW],
  ],
  stream: (key) => [
    ['XGROUP', 'CREATE', key, NEW, '0'],
    ['XGROUP', 'DESTROY', key, NEW],
  ],
};

/** Changes and copies each collection, and undoes both. A copy must not take the id of a stored collection. */
export async function rewriteCollections(redis: RedisConnection): Promise<void> {
  for await (const { key, type } of keysOf(redis)) {
    for (const words of [...(changes[type]?.(key) ?? []), ['COPY', key, NEW], ['DEL', NEW]])
      assert.match(textOf(await redis.ask(...words)), /^(OK|[1-9]\d*)$/, words.join(' '));
  }
}
