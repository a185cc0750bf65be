/** Checks the directories of `kvraft redis-server`, which have Redis's files and kvraft's newer data. From release 5. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StatusRow } from '#dist/server/status/status.js';
import { kvraftIn, Program } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, STEADY, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';
import { RedisConnection, type Reply } from '../interfaces/redis-connection.ts';
import { readFolders } from './folders.ts';
import { describeRedis } from './redis-keys.ts';

const START_MS_MAX = 120_000;

export interface SavedVolume {
  /** The arguments of `kvraft redis-server`. */
  readonly flags: readonly string[];
  readonly volume: object;
}

/** The volumes of a primary and its replicas, in the first directories of `MEMBERS`. From release 6. */
export interface SavedReplicaSet {
  readonly members: readonly object[];
  readonly keys: object;
  /** What the primary has stored, including the recorded Sentinels. From release 7. */
  readonly stored?: object;
}

export const MEMBERS = ['primary', 'first-replica', 'second-replica'];

export interface RedisServer extends AsyncDisposable {
  readonly port: number;
  readonly redis: RedisConnection;
  /** Returns the exit code. */
  stop(): Promise<number | null>;
}

/** Starts a build's `kvraft redis-server` in a directory, on a free port. */
export async function startRedisServer(
  build: string,
  cwd: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<RedisServer> {
  const [port = 0] = await freePorts(1);
  const words = ['redis-server', ...args, '--bind', '127.0.0.1', '--port', `${port}`];
  const server = new Program(executableOf(build), words, { cwd, env });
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
  return { port, redis, stop, [Symbol.asyncDispose]: async () => void (await stop()) };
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

/** Repeats a command until its reply matches. Each attempt has its own connection, because a replica closes them when it joins. */
export function untilReply(
  port: number,
  commands: readonly (readonly string[])[],
  wanted: RegExp,
): Promise<Reply> {
  const attempt = async (): Promise<Reply | false> => {
    using redis = new RedisConnection(port);
    let reply: Reply = '';
    for (const words of commands) reply = await redis.ask(...words);
    return wanted.test(JSON.stringify(reply)) && reply;
  };
  return until(
    `${commands.at(-1)?.join(' ')} returns ${wanted}`,
    () => attempt().catch(() => false as const),
    START_MS_MAX,
  );
}

const temporaryDirectory = () => mkdtempDisposableSync(join(tmpdir(), 'kvraft-released-'));

/** Keeps a busy machine from causing an election. */
export const STEADY_VARIABLES = { KVRAFT_ELECTION_TIMEOUT_MS: `${STEADY.electionTimeoutMs}` };

/**
 * Runs this many `MEMBERS` in a directory, on new ports. `use` gets those once each server accepts writes. Two servers both vote only
 * with a Sentinel.
 */
export async function withReplicaSet<T>(
  cwd: string,
  count: number,
  use: (ports: readonly number[]) => Promise<T>,
): Promise<T> {
  using sentinelDirectory = temporaryDirectory();
  const servers: RedisServer[] = [];
  try {
    for (const name of MEMBERS.slice(0, count)) {
      const flags = servers
        .slice(0, 1)
        .flatMap(({ port }) => ['--replicaof', '127.0.0.1', `${port}`, '--replica-read-only', 'no']);
      servers.push(await startRedisServer(root, join(cwd, name), flags, STEADY_VARIABLES));
    }
    for (const { port } of servers) await untilReply(port, [['DEL', 'none']], /:0/);
    const ports = servers.map(({ port }) => port);
    if (count === 2) servers.push(await startSentinel(sentinelDirectory.path, ports[0] ?? 0));
    return await use(ports);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

/** Starts a new Sentinel, because a Sentinel ignores copied state. Returns once it can grant a failover. */
async function startSentinel(cwd: string, primaryPort: number): Promise<RedisServer> {
  writeFileSync(join(cwd, 'sentinel.conf'), `sentinel monitor shop 127.0.0.1 ${primaryPort} 1\n`);
  const sentinel = await startRedisServer(root, cwd, ['sentinel.conf', '--sentinel']);
  await untilReply(sentinel.port, [['SENTINEL', 'CKQUORUM', 'shop']], /OK/).catch(async (error: unknown) => {
    await sentinel.stop();
    throw error;
  });
  return sentinel;
}

/** The cluster and its members, once all of them vote. A server that has lost its data would return as another member. */
export const describeMembers = (cwd: string, count: number): Promise<object[]> =>
  until(
    'all servers vote',
    async () => {
      const { stdout } = await kvraftIn({ cwd: join(cwd, 'primary') }, 'status', '--json');
      const { servers = [] } = JSON.parse(stdout || '{}') as { servers?: StatusRow[] };
      const voters = servers.flatMap((row) =>
        row.up && row.voters.length === count
          ? { id: row.id, clusterId: row.clusterId, voters: row.voters, members: row.members }
          : [],
      );
      return voters.length === count && voters.toSorted((a, b) => a.id - b.id);
    },
    START_MS_MAX,
  );

/** The contents of the stopped primary's data directory. */
export async function describePrimary(cwd: string): Promise<object> {
  using copy = temporaryDirectory();
  cpSync(join(cwd, 'primary', 'kvraft'), copy.path, { recursive: true });
  const { contents } = await readFolders(copy.path, 'raft');
  return JSON.parse(JSON.stringify(contents)) as object;
}

export async function checkReplicaSet(
  cwd: string,
  { members, keys, stored }: SavedReplicaSet,
): Promise<void> {
  if (stored !== undefined) assert.deepEqual(await describePrimary(cwd), stored);
  await withReplicaSet(cwd, members.length, async (ports) => {
    assert.deepEqual(await describeMembers(cwd, members.length), members);
    for (const port of ports) {
      using redis = new RedisConnection(port);
      assert.deepEqual(await describeRedis(redis), keys);
    }
  });
}
