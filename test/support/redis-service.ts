/** A directory and a port, on which a test runs `kvraft redis-server` and real servers in turn. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import { isTmpfs } from '#dist/common/memory-files.js';
import { commandIn, type CommandResult } from './command.ts';
import { freePorts } from './ports.ts';
import { executableOf, until } from './processes.ts';
import { programFile, type ProgramName } from './programs.ts';
import { root } from './root.ts';

export const PATIENCE_MS = 180_000;

/** A server process. */
export interface Started {
  /** The output so far. */
  readonly log: string;
  /** The exit code or the fatal signal, or null while the process runs. */
  readonly exit: string | null;
  /** Resolves with true once the server accepts clients, or with false if it exits first. */
  ready(): Promise<boolean>;
  signal(signal: NodeJS.Signals): void;
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** Starts a server that is killed when the test ends. */
export function launch(
  t: TestContext,
  [file = '', ...args]: readonly string[],
  cwd: string,
  input = '',
): Started {
  const child = spawn(file, args, { cwd, env: { ...process.env, TMPDIR: '' } });
  let [log, hasExited] = ['', false];
  const exit = once(child, 'close').then(() => (hasExited = true));
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (log += chunk.toString()));
  child.stdin.on('error', () => undefined).end(input);
  const stop = async (signal: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
    child.kill(signal);
    await exit;
  };
  t.after(() => stop('SIGKILL'));
  return {
    get log() {
      return log;
    },
    get exit() {
      return child.signalCode ?? child.exitCode?.toString() ?? null;
    },
    async ready() {
      await until('the server is ready', async () => hasExited || /Ready to accept/.test(log), PATIENCE_MS);
      return !hasExited;
    },
    signal: (signal) => void child.kill(signal),
    stop,
  };
}

export const KVRAFT = [process.execPath, executableOf(process.env['KVRAFT_TEST_BUILD'] ?? root)];

const directories: string[] = [];
process.on('exit', () => directories.forEach((path) => rmSync(path, { recursive: true, force: true })));

export function newDirectory(parent = tmpdir()): string {
  directories.push(mkdtempSync(join(parent, 'kvraft-test-')));
  return directories.at(-1)!;
}

/** Where the temporary directory is a tmpfs, /var/tmp is still on a disk. */
export const newDirectoryOnDisk = (): string =>
  newDirectory(isTmpfs(statfsSync(tmpdir())) ? '/var/tmp' : tmpdir());

export class RedisService {
  readonly directory: string;
  readonly port: number;
  readonly #t: TestContext;

  private constructor(t: TestContext, directory: string, port: number) {
    this.#t = t;
    this.directory = directory;
    this.port = port;
  }

  static async create(t: TestContext, directory = newDirectory()): Promise<RedisService> {
    return new RedisService(t, directory, (await freePorts(1))[0]!);
  }

  /** The service's port comes before the flags, but after a file. */
  launch(program: ProgramName | 'kvraft', args: readonly string[] = [], input = ''): Started {
    const command = program === 'kvraft' ? [...KVRAFT, 'redis-server'] : [programFile(program)];
    const withPort = args.toSpliced(
      args[0]?.startsWith('--') === false ? 1 : 0,
      0,
      '--port',
      String(this.port),
    );
    return launch(this.#t, [...command, ...withPort], this.directory, input);
  }

  async start(program: ProgramName | 'kvraft', ...args: string[]): Promise<Started> {
    const server = this.launch(program, args);
    assert.ok(await server.ready(), server.log);
    return server;
  }

  /** Returns the output of a kvraft that must not start. */
  async refusal(...args: string[]): Promise<string> {
    const server = this.launch('kvraft', args);
    assert.equal(await server.ready(), false, server.log);
    return server.log;
  }

  /** Runs a command in the directory. */
  kvraft(...args: string[]): Promise<CommandResult> {
    return commandIn({ cwd: this.directory }, ...args).ended(PATIENCE_MS);
  }

  /** A client that does not reconnect. */
  client(options: RedisOptions = {}): Redis {
    const redis = new Redis({
      host: '127.0.0.1',
      port: this.port,
      retryStrategy: () => null,
      enableReadyCheck: false,
      ...options,
    });
    this.#t.after(() => redis.disconnect());
    return redis.on('error', () => undefined);
  }

  /** Sends the commands on a new connection. Returns the last reply, or the message of its error. */
  async ask(lines: string, options: RedisOptions = {}): Promise<unknown> {
    const redis = this.client({ disableClientInfo: true, ...options });
    let reply: unknown;
    for (const [name = '', ...args] of lines.split('; ').map((line) => line.split(' ')))
      reply = await redis.call(name, ...args).catch((error: Error) => error.message);
    redis.disconnect();
    return reply;
  }
}

/** Whether a reply to INFO shows a running or scheduled rewrite of the append-only file. Redis ignores SIGTERM during its first one. */
export const isRewriting = (info: string): boolean => /aof_rewrite_(?:in_progress|scheduled):1/.test(info);
