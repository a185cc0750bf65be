/** Random Redis data, and a comparison that shares no code with the commands that copy it. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import { createPrng } from '#dist/base/prng.js';
import { kvraft, type CommandResult } from './command.ts';
import { freePorts } from './ports.ts';
import { ProcessCluster } from './processes.ts';

export interface RedisCluster {
  readonly cluster: ProcessCluster;
  readonly ports: Readonly<Record<`${'Client' | 'Http' | 'Etcd' | 'Memcached' | 'Redis'}Port`, number>>;
  readonly redis: Redis;
  /** Runs a command of `kvraft` on the cluster. */
  readonly run: (...args: string[]) => Promise<CommandResult>;
  /** Like `run`, but the command must succeed. Returns its standard output. */
  readonly ok: (...args: string[]) => Promise<string>;
}

export function redisClient(t: TestContext, port: number): Redis {
  const redis = new Redis({ host: '127.0.0.1', port }).on('error', () => undefined);
  t.after(() => redis.disconnect());
  return redis;
}

/** Runs one command on a connection of its own. Rejects with the reason if it cannot log in. */
export async function askOnce(options: RedisOptions, command: string, ...args: string[]): Promise<unknown> {
  const client = new Redis({ ...options, retryStrategy: () => null, sentinelRetryStrategy: () => null });
  const failure = once(client, 'error').then(([error]) => Promise.reject(error as Error));
  return Promise.race([failure, client.call(command, ...args)]).finally(() => client.disconnect());
}

/** Starts one server with all protocols, which stops when the test ends. */
export async function redisCluster(t: TestContext, settings = {}): Promise<RedisCluster> {
  const [HttpPort = 0, EtcdPort = 0, MemcachedPort = 0, RedisPort = 0] = await freePorts(4);
  const ports = { HttpPort, EtcdPort, MemcachedPort, RedisPort };
  const cluster = await ProcessCluster.create(1, settings, () => ports);
  t.after(() => cluster[Symbol.asyncDispose]());
  cluster.startAll();
  await cluster.leader();
  const run: RedisCluster['run'] = (...args) => kvraft(...args, '--config', cluster.configFile);
  const ok: RedisCluster['ok'] = async (...args) => {
    const { code, stdout, stderr } = await run(...args);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const { ClientPort } = cluster.address(0);
  return { cluster, ports: { ...ports, ClientPort }, redis: redisClient(t, RedisPort), run, ok };
}

/** Creates keys of all types and sizes in the selected database. Each `large:<type>` has several parts. */
export async function fillRandomly(redis: Redis, seed: number): Promise<void> {
  const prng = createPrng(seed);
  const bytes = (): Buffer =>
    prng.chance(0.5)
      ? Buffer.from(Array.from({ length: prng.below(20) }, () => prng.below(256)))
      : Buffer.from(`\ufeffé"\n${prng.below(1e6)}`.slice(prng.below(5)).repeat(prng.chance(0.01) ? 500 : 1));
  const score = (): string =>
    ['inf', '-inf', '0', '1e300'][prng.below(20)] ?? String(prng.uint32() / 7 - 1e8);
  const pipeline = redis.pipeline();
  const add = (name: string, ...args: (string | number | Buffer)[]): unknown => pipeline.call(name, ...args);
  const many = <T>(count: number, item: () => T[]): T[] => Array.from({ length: count }, item).flat();
  const makers: Readonly<Record<string, (key: Buffer, size: number) => unknown>> = {
    string: (key) => add('SET', key, bytes()),
    hash: (key, size) => add('HSET', key, ...many(size, () => [bytes(), bytes()])),
    list: (key, size) => add('RPUSH', key, ...many(size, () => [bytes()])),
    set: (key, size) => add('SADD', key, ...many(size, () => [bytes()])),
    zset: (key, size) => add('ZADD', key, ...many<string | Buffer>(size, () => [score(), bytes()])),
    stream(key, size) {
      const id = (): string => `${1 + prng.below(size)}-1`;
      for (let at = 1; at <= size; at++)
        add('XADD', key, `${at}-1`, ...many(1 + prng.below(2), () => [bytes(), bytes()]));
      for (const group of ['first', 'sécond'].slice(size > 1_000 ? 0 : prng.below(3))) {
        add('XGROUP', 'CREATE', key, group, '0');
        add('XGROUP', 'CREATECONSUMER', key, group, bytes());
        for (const count of [size - prng.below(Math.min(size, 100)), 1])
          add('XREADGROUP', 'GROUP', group, bytes(), 'COUNT', count, 'STREAMS', key, '>');
        add('XACK', key, group, id());
        add('XCLAIM', key, group, 'claimer', 0, id(), 'IDLE', 3_600_000, 'RETRYCOUNT', 5);
      }
      // Both leave pending entries that no longer exist.
      if (prng.chance(0.5)) add('XDEL', key, id(), id());
      if (prng.chance(0.5)) add('XTRIM', key, 'MAXLEN', Math.max(0, size - prng.below(8)));
    },
  };
  for (const [type, make] of Object.entries(makers)) {
    make(Buffer.from(`large:${type}`), 1_300);
    for (let count = 0; count < 25; count++) {
      const key = Buffer.concat([bytes().subarray(0, 100), Buffer.from(`${type}${count}`)]);
      make(key, 1 + prng.below(prng.chance(0.2) ? 150 : 6));
      if (prng.chance(0.3)) add('PEXPIRE', key, 3_630_000);
    }
  }
  add('XGROUP', 'CREATE', 'empty', 'group', '$', 'MKSTREAM');
  add('RPUSH', 'wide', ...many(4, () => [Buffer.alloc(300_000, prng.below(256))]));
  add('SET', 'lookalike', '{"redis":"hash","length":3}');
  for (const [error] of (await pipeline.exec()) ?? []) assert.ifError(error);
}

/** Like `fillRandomly`, with values at the bounds of each RDB encoding, and keys in database 3. Database 0 must be selected. */
export async function fillAllEncodings(redis: Redis, seed: number): Promise<void> {
  await fillRandomly(redis, seed);
  const pipeline = redis.pipeline();
  const boundsOf = (bits: bigint): string[] =>
    [2n ** bits - 1n, -(2n ** bits), 2n ** bits, -1n - 2n ** bits].map(String);
  const integers = ['0', '12', '13', ...[7n, 12n, 15n, 23n, 31n, 63n].flatMap(boundsOf)];
  const lengths = [0, 63, 64, 125, 126, 253, 254, 4_095, 4_096, 16_377, 16_379, 16_383, 16_384, 70_000];
  for (const [name, values] of Object.entries({
    integers,
    texts: ['007', '-0', ...lengths.map((length) => ''.padEnd(length, 'text'))],
  }))
    for (const [at, value] of values.entries()) {
      pipeline
        .set(`${name}:${at}`, value)
        .rpush(`${name}:list`, value)
        .sadd(`${name}:set`, value)
        .hset(`${name}:hash`, value, value);
      pipeline
        .zadd(`${name}:zset`, at - 5, value)
        .xadd(`${name}:stream`, `${at + 1}-${99 - at}`, 'field', value);
    }
  for (const bits of [15n, 31n, 63n]) pipeline.sadd(`intset:${bits}`, boundsOf(bits).slice(0, 2));
  pipeline.xadd('integers:stream', '18446744073709551615-18446744073709551615', 'field', 'last');
  pipeline
    .pexpire('large:zset', 3_630_000)
    .select(3)
    .set('', 'empty name')
    .rpush('other', 'database')
    .select(0);
  for (const [error] of (await pipeline.exec()) ?? []) assert.ifError(error);
}

/** Only for a real server that allows DEBUG. The digest omits expiry times and consumer groups. */
export const digestOf = (redis: Redis): Promise<unknown> => redis.call('DEBUG', 'DIGEST');

interface Exactness {
  /** Include the times at which consumers were seen and active, which only RESTORE and RDB files can set. */
  readonly consumerTimes?: boolean;
}

/** Everything in all databases, with exact times. It needs Redis 7, and leaves database 0 selected. */
export async function exactContentsOf(
  redis: Redis,
  exactness: Exactness = {},
): Promise<Record<string, unknown>> {
  const all: Record<string, unknown> = {};
  for (let database = 15; database >= 0; database--) {
    await redis.select(database);
    for (const [key, content] of Object.entries(await contentsOf(redis, exactness)))
      all[`${database}/${key}`] = content;
  }
  return all;
}

/** The fields of XINFO that describe the storage, or that only Redis 8 has. */
const UNCOMPARED_FIELD = /^(radix-tree|idmp|[pi]ids|nacked)-/;
/** Versions derive these differently from the same stored fields. */
const DERIVED_FIELD = /^(lag|recorded-first-entry-id)$/;

const fieldsOf = (items: readonly unknown[], exact?: Exactness): Record<string, unknown> =>
  Object.fromEntries(
    pairs(items).filter(
      ([name]) => !UNCOMPARED_FIELD.test(name as string) && !(exact && DERIVED_FIELD.test(name as string)),
    ),
  );

const plain = (reply: unknown): unknown =>
  Buffer.isBuffer(reply) ? reply.toString('latin1') : Array.isArray(reply) ? reply.map(plain) : reply;

const pairs = <T>(items: readonly T[]): T[][] =>
  items.flatMap((_, at) => (at % 2 === 0 ? [items.slice(at, at + 2)] : []));

/** Everything in the selected database. Without `exact`, times are rounded to ten minutes. */
export async function contentsOf(redis: Redis, exact?: Exactness): Promise<Record<string, unknown>> {
  const rounded = (ms: number): number => Math.round(ms / 600_000) + 0;
  const contentOf = async (key: Buffer): Promise<[string, unknown]> => {
    const ask = async <T = string[]>(name: string, ...args: (string | Buffer)[]): Promise<T> =>
      plain(await redis.callBuffer(name, ...args)) as T;
    const stream = async (): Promise<unknown> => {
      const { groups, ...info } = fieldsOf(await ask('XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'), exact);
      type Pending = [id: string, consumer: string, atMs: number, count: number];
      const shown = (groups as unknown[][]).map((items) => {
        const group = fieldsOf(items, exact) as { pending: Pending[]; consumers: string[][] };
        if (exact?.consumerTimes === true) return group;
        const pending = exact
          ? group.pending
          : group.pending.map((entry) => entry.with(2, rounded(Date.now() - entry[2])));
        return { ...group, pending, consumers: group.consumers.map(([, name]) => name) };
      });
      return { ...info, groups: shown };
    };
    const readers: Readonly<Record<string, () => Promise<unknown>>> = {
      string: () => ask('GET', key),
      hash: async () =>
        pairs(await ask('HGETALL', key))
          .map((pair) => JSON.stringify(pair))
          .sort(),
      list: () => ask('LRANGE', key, '0', '-1'),
      set: async () => (await ask('SMEMBERS', key)).sort(),
      zset: () => ask('ZRANGE', key, '0', '-1', 'WITHSCORES'),
      stream,
    };
    const [type, ttlMs] = await Promise.all([
      redis.type(key),
      exact ? redis.pexpiretime(key) : redis.pttl(key),
    ]);
    return [
      key.toString('latin1'),
      { type, ttl: ttlMs < 0 ? null : exact ? ttlMs : rounded(ttlMs), value: await readers[type]?.() },
    ];
  };
  return Object.fromEntries(await Promise.all((await redis.keysBuffer('*')).map(contentOf)));
}

/** Compares key by key, so that a failure is readable. */
export function assertSameContents(actual: Record<string, unknown>, expected: Record<string, unknown>): void {
  assert.deepEqual(Object.keys(actual).sort(), Object.keys(expected).sort());
  for (const [key, content] of Object.entries(expected))
    assert.deepEqual({ key, content: actual[key] }, { key, content });
}
