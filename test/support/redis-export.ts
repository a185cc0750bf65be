/** A Redis to export to, and a comparison that shares no code with the export. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { call, type RedisReply, type Send } from '#dist/base/collections/commands.js';
import { pairsOf } from '#dist/base/collections/read.js';
import { RedisConnection } from '#dist/cli/import/redis/redis-connection.js';
import { freePorts } from './ports.ts';
import { until } from './processes.ts';
import { programFile, type ProgramName } from './programs.ts';
import { assertSameContents } from './redis-data.ts';

/** Runs a command in database 0, and rejects with an error reply. */
export const ask = async (send: Send, ...args: (string | number)[]): Promise<RedisReply> =>
  (await call(send, 0, args.map(String)))[0]!;

export class TargetRedis {
  readonly port: number;
  readonly url: string;
  readonly send: Send;
  readonly #connection: RedisConnection;
  readonly #spawn: () => ChildProcess;
  #process: ChildProcess;

  private constructor(t: TestContext, program: ProgramName, port: number, flags: readonly string[]) {
    const cwd = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', ...flags];
    this.port = port;
    this.url = `redis://127.0.0.1:${port}`;
    this.#connection = new RedisConnection(this.url, { timeout: 60_000 }, 'test');
    this.send = this.#connection.send;
    this.#spawn = () => spawn(programFile(program), args, { cwd, stdio: 'ignore' });
    this.#process = this.#spawn();
    t.after(() => {
      this.#connection.close();
      this.#process.kill('SIGKILL');
      rmSync(cwd, { recursive: true, force: true });
    });
  }

  static async start(t: TestContext, program: ProgramName, ...flags: string[]): Promise<TargetRedis> {
    const redis = new TargetRedis(t, program, (await freePorts(1))[0]!, flags);
    await redis.#up();
    return redis;
  }

  readonly ask = (...args: (string | number)[]): Promise<RedisReply> => ask(this.send, ...args);

  /** Kills the server, which returns with the data of its last SAVE. */
  async restart(): Promise<void> {
    this.#process.kill('SIGKILL');
    await once(this.#process, 'close');
    this.#process = this.#spawn();
    await this.#up();
  }

  async #up(): Promise<void> {
    await until('Redis answers', () => {
      this.#connection.reconnect();
      return this.ask('DBSIZE').catch(() => false);
    });
  }
}

interface Tolerance {
  /** Redis caps them at its own time, and a cluster's clock can be slightly ahead. */
  readonly ignoresDeliveryTimes?: boolean;
  /** Redis 6.2 has neither PEXPIRETIME nor the counters of streams. */
  readonly isRedis6?: boolean;
}

const READS: Readonly<Record<string, string>> = {
  string: 'GET #',
  hash: 'HGETALL #',
  list: 'LRANGE # 0 -1',
  set: 'SMEMBERS #',
  zset: 'ZRANGE # 0 -1 WITHSCORES',
  stream: 'XINFO STREAM # FULL COUNT 0',
};

function streamOf(reply: unknown[], { ignoresDeliveryTimes, isRedis6 }: Tolerance): unknown {
  const info = Object.fromEntries(pairsOf(reply));
  const groups = (info.groups as unknown[][]).map((items) => {
    const group = Object.fromEntries(pairsOf(items));
    // Newer servers cap this count.
    const read = isRedis6 ? 0 : Math.min(group['entries-read'] ?? -1, info['entries-added']);
    const pending = (group.pending as unknown[][]).map((entry) =>
      ignoresDeliveryTimes ? entry.with(2, 0) : entry,
    );
    return [
      group.name,
      group['last-delivered-id'],
      read,
      pending,
      (group.consumers as string[][]).map(([, name]) => name),
    ];
  });
  const counters = isRedis6 ? [] : [info['entries-added'], info['max-deleted-entry-id']];
  return [info['last-generated-id'], counters, info.entries, groups];
}

function normalized(type: string, reply: string[], tolerance: Tolerance): unknown {
  if (type === 'stream') return streamOf(reply, tolerance);
  if (type === 'zset')
    return pairsOf(reply).map(([member, score]) => [member, Number(score.replace('inf', 'Infinity'))]);
  return type === 'hash' ? new Map(pairsOf(reply)) : type === 'set' ? new Set(reply) : reply;
}

/** Adds the keys that are about to expire to `ending`. */
async function dump(send: Send, tolerance: Tolerance, ending: Set<string>): Promise<Record<string, unknown>> {
  const contents: Record<string, unknown> = {};
  const add = async (database: number, name: string): Promise<void> => {
    const expiry = tolerance.isRedis6 ? [] : [['PEXPIRETIME', name]];
    const [type, ttlMs, atMs] = (await call(send, database, ['TYPE', name], ['PTTL', name], ...expiry)) as [
      string,
      number,
      number?,
    ];
    const key = `${database}/${name}`;
    if (ttlMs !== -1 && ttlMs < 30_000) return void ending.add(key);
    const [reply] = await call(
      send,
      database,
      READS[type]!.split(' ').map((word) => (word === '#' ? name : word)),
    );
    contents[key] = [type, atMs ?? ttlMs === -1, normalized(type, reply as string[], tolerance)];
  };
  for (let database = 0; database < 16; database++) {
    const [names] = await call(send, database, ['KEYS', '*']);
    await Promise.all((names as string[]).map((name) => add(database, name)));
  }
  return contents;
}

/** Compares all databases with their expiry times and consumer groups, except for the checkpoint and keys that are about to expire. */
export async function assertExported(redis: Send, kvraft: Send, tolerance: Tolerance = {}): Promise<void> {
  const ignored = new Set(['0/kvraft:export']);
  const [expected, actual] = [await dump(kvraft, tolerance, ignored), await dump(redis, tolerance, ignored)];
  for (const key of ignored) for (const side of [expected, actual]) delete side[key];
  assertSameContents(actual, expected);
}
