/** Checks the directory of a `kvraft redis-server`, which has Redis's files and kvraft's newer data. From release 5. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { kvraftIn, Program } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';
import { RedisConnection } from '../interfaces/redis-connection.ts';
import { describeRedis } from './redis-keys.ts';

const START_MS_MAX = 120_000;

export interface SavedVolume {
  /** The arguments of `kvraft redis-server`. */
  readonly flags: readonly string[];
  readonly volume: object;
}

export interface RedisServer extends AsyncDisposable {
  readonly redis: RedisConnection;
  /** Returns the exit code. */
  stop(): Promise<number | null>;
}

/** Starts a build's `kvraft redis-server` in a directory, on a free port. */
export async function startRedisServer(
  build: string,
  cwd: string,
  args: readonly string[],
): Promise<RedisServer> {
  const [port = 0] = await freePorts(1);
  const words = ['redis-server', ...args, '--bind', '127.0.0.1', '--port', `${port}`];
  const server = new Program(executableOf(build), words, { cwd });
  const isReady = async (): Promise<boolean> => {
    assert.equal(server.process.exitCode, null, server.stderr);
    return server.stderr.includes('Ready to accept connections');
  };
  await until('the server is ready', isReady, START_MS_MAX).catch((error: unknown) => {
    server[Symbol.dispose]();
    throw error;
  });
  const redis = new RedisConnection(port);
  const stop = async (): Promise<number | null> => {
    redis[Symbol.dispose]();
    server.process.kill('SIGTERM');
    return (await server.ended()).code;
  };
  return { redis, stop, [Symbol.asyncDispose]: async () => void (await stop()) };
}

/** The server must keep its own data instead of loading Redis's older files, and a write-back must bring those up to date. */
export async function checkVolume(cwd: string, { flags, volume }: SavedVolume): Promise<void> {
  const succeed = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await kvraftIn({ cwd }, ...args);
    assert.equal(code, 0, stderr);
  };
  {
    await using server = await startRedisServer(root, cwd, flags);
    assert.deepEqual(await describeRedis(server.redis), volume);
    await succeed('user', 'list');
  }
  await succeed('redis-server', '--write-back');
  rmSync(join(cwd, 'kvraft'), { recursive: true });
  await using server = await startRedisServer(root, cwd, flags);
  assert.deepEqual(await describeRedis(server.redis), volume);
}
