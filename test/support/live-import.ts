/** Runs `kvraft import redis --follow` and its sources. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Redis } from 'ioredis';
import { Command } from './command.ts';
import { until, type ProcessCluster } from './processes.ts';
import { whyWithout } from './programs.ts';
import { RealRedis } from './real-redis.ts';
import { assertSameContents, exactContentsOf, redisClient } from './redis-data.ts';

export const skip: ReturnType<typeof whyWithout> = whyWithout('redis-server', 'valkey-server');
export const READY: RegExp = /^ready to switch/m;

interface Source {
  readonly url: string;
  readonly port: number;
  readonly source: Redis;
  readonly kill: () => Promise<unknown>;
}

const PROGRAMS = { redis: 'redis-server', valkey: 'valkey-server', 'redis-8': 'redis-server-8' } as const;

export async function startSource(
  t: TestContext,
  program: keyof typeof PROGRAMS,
  flags: readonly string[] = [],
  samePort?: number,
): Promise<Source> {
  const settings = ['--repl-diskless-sync-delay', '0', '--repl-backlog-size', '64mb', ...flags];
  const { url, port, kill } = await RealRedis.start(t, PROGRAMS[program], settings, samePort);
  return { url, port, source: redisClient(t, port), kill };
}

export async function startReplica(
  t: TestContext,
  program: keyof typeof PROGRAMS,
  masterPort: number,
): Promise<Source> {
  const replica = await startSource(t, program, ['--replicaof', '127.0.0.1', String(masterPort)]);
  await until('the replica is in sync', async () =>
    (await replica.source.info()).includes('master_link_status:up'),
  );
  return replica;
}

export class Import extends Command {
  constructor(cluster: ProcessCluster, url: string, ...flags: string[]) {
    super('import', 'redis', url, '--follow', '--timeout', '30s', '--config', cluster.configFile, ...flags);
    cluster.adopt(this);
  }

  async prints(pattern: RegExp): Promise<this> {
    await until(
      String(pattern),
      async () => pattern.test(this.stderr) || this.process.exitCode !== null,
      90_000,
    ).catch(() => undefined);
    assert.match(this.stderr, pattern);
    return this;
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.process.kill(signal);
    await this.ended();
  }

  async complete(): Promise<void> {
    await this.prints(READY);
    await this.stop('SIGINT');
    assert.equal(this.process.exitCode, 0, this.stderr);
  }

  async fails(pattern: RegExp): Promise<void> {
    const { code, stderr } = await this.ended();
    assert.match(stderr, pattern);
    assert.ok(code !== null && code > 0, stderr);
  }
}

/** Repeats a step until the returned function is called. */
export function repeat(t: TestContext, step: () => Promise<unknown>): () => Promise<void> {
  let isStopped = false;
  const running = (async () => {
    while (!isStopped && !t.signal.aborted)
      await Promise.all([step(), new Promise((resolve) => setTimeout(resolve, 10))]);
  })();
  return () => ((isStopped = true), running);
}

export const runAll = (redis: Redis, ...lines: string[]): Promise<unknown[]> =>
  Promise.all(lines.map((line) => redis.call(...(line.split(' ') as [string]))));

export const assertEqual = async (copy: Redis, original: Redis): Promise<void> =>
  assertSameContents(await exactContentsOf(copy), await exactContentsOf(original));
