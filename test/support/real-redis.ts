/** A Redis or Valkey server that stops when its test ends. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { call, type RedisReply, type Send } from '#dist/api/collections/commands.js';
import { RedisConnection } from '#dist/migration/redis/redis-connection.js';
import { startRedis, type ServerProcess } from '../fuzz/redis-differential/server-process.ts';
import { freePorts } from './ports.ts';
import { until } from './processes.ts';
import { programFile, type ProgramName } from './programs.ts';

/** Runs a command in database 0, and rejects with an error reply. */
export const ask = async (send: Send, ...args: (string | number)[]): Promise<RedisReply> =>
  (await call(send, 0, args.map(String)))[0]!;

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

export class RealRedis {
  readonly directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  readonly port: number;
  readonly url: string;
  readonly send: Send;
  readonly #connection: RedisConnection;
  readonly #spawn: () => Promise<ServerProcess>;
  #process: ServerProcess | undefined;

  private constructor(t: TestContext, program: ProgramName, flags: readonly string[], port: number) {
    this.port = port;
    this.url = `redis://127.0.0.1:${port}`;
    this.#connection = new RedisConnection(this.url, { timeout: 60_000 }, 'test');
    this.send = this.#connection.send;
    this.#spawn = () =>
      startRedis(programFile(program), async () => [port], ['--dir', this.directory, ...flags]);
    t.after(async () => {
      this.#connection.close();
      await this.kill();
      rmSync(this.directory, { recursive: true, maxRetries: 5 });
    });
  }

  static async start(
    t: TestContext,
    program: ProgramName,
    flags: readonly string[] = [],
    port?: number,
  ): Promise<RealRedis> {
    const redis = new RealRedis(t, program, flags, port ?? (await freePorts(1))[0]!);
    await redis.restart();
    return redis;
  }

  readonly ask = (...args: (string | number)[]): Promise<RedisReply> => ask(this.send, ...args);

  readonly kill = async (): Promise<void> => this.#process?.close();

  /** Sentinel closes the connections of a server whose role it changes. */
  reconnect(): void {
    this.#connection.reconnect();
  }

  /** Sends SIGTERM, and waits until the server has exited. */
  async shutDown(): Promise<void> {
    const { pid } = this.#process!;
    process.kill(pid, 'SIGTERM');
    await until('Redis has exited', async () => !isRunning(pid), 60_000);
  }

  /** Kills the server, which returns with the data of its last SAVE. */
  async restart(): Promise<void> {
    await this.kill();
    this.#process = await this.#spawn();
    (await this.#process.connect()).destroy();
    this.#connection.reconnect();
    await until('Redis has loaded its data', () => this.ask('DBSIZE').catch(() => false));
  }
}
