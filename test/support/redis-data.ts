/** Random Redis data, and a comparison that shares no code with the commands that copy it. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { Redis } from 'ioredis';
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

const plain = (reply: unknown): unknown =>
  Buffer.isBuffer(reply) ? reply.toString('latin1') : Array.isArray(reply) ? reply.map(plain) : reply;

const pairs = <T>(items: readonly T[]): T[][] =>
  items.flatMap((_, at) => (at % 2 === 0 ? [items.slice(at, at + 2)] : []));

/** Everything in the selected database. Times are rounded to ten minutes. */
export async function contentsOf(redis: Redis): Promise<Record<string, unknown>> {
  const rounded = (ms: number): number => Math.round(ms / 600_000) + 0;
  const contentOf = async (key: Buffer): Promise<[string, unknown]> => {
    const ask = async <T = string[]>(name: string, ...args: (string | Buffer)[]): Promise<T> =>
      plain(await redis.callBuffer(name, ...args)) as T;
    const stream = async (): Promise<unknown> => {
      const { groups, ...info } = Object.fromEntries(
        pairs(await ask('XINFO', 'STREAM', key, 'FULL', 'COUNT', '0')),
      );
      type Pending = [id: string, consumer: string, atMs: number, count: number];
      const shown = (groups as unknown[][]).map((items) => {
        const group = Object.fromEntries(pairs(items)) as { pending: Pending[]; consumers: string[][] };
        const pending = group.pending.map((entry) => entry.with(2, rounded(Date.now() - entry[2])));
        return { ...group, pending, consumers: group.consumers.map(([, name]) => name) };
      });
      return { ...info, 'radix-tree-keys': 0, 'radix-tree-nodes': 0, groups: shown };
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
    const [type, ttlMs] = await Promise.all([redis.type(key), redis.pttl(key)]);
    return [
      key.toString('latin1'),
      { type, ttl: ttlMs < 0 ? null : rounded(ttlMs), value: await readers[type]?.() },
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
