/** One of the two servers of a comparison, with what an operator can do to it and see of it. */
import { execFile } from 'node:child_process';
import { copyFileSync, existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { isOnlyGuard } from '#dist/migration/aof/guard.js';
import { until } from '../../support/processes.ts';
import { programFile } from '../../support/programs.ts';
import { newDirectory, PATIENCE_MS, RedisService, type Started } from '../../support/redis-service.ts';
import { CLOSED, RawRedis } from '../../support/server/protocols/redis/redis.ts';

export type Command = string | readonly string[];

export interface Configuration {
  /** The lines of `redis.conf`. */
  readonly lines: readonly string[];
  readonly flags: readonly string[];
  /** The lines of the ACL file, if there is one. */
  readonly users?: readonly string[];
}

/** The commands that read the keys which the actions write. */
const READS = ['GET string', 'EXPIRETIME string', 'LRANGE list 0 -1', 'HGETALL hash'];

export type Program = 'valkey-server' | 'kvraft';

export class Side {
  /** The operator's own files: the configuration and the backups. */
  readonly home = newDirectory();
  readonly service: RedisService;
  /** The command with which each connection logs in, if it needs to. */
  login: Command | undefined;
  readonly #t: TestContext;
  readonly #program: Program;
  #args: readonly string[] = [];
  #server: Started | undefined;

  private constructor(t: TestContext, program: Program, service: RedisService) {
    this.#t = t;
    this.#program = program;
    this.service = service;
  }

  static async create(t: TestContext, program: Program): Promise<Side> {
    return new Side(t, program, await RedisService.create(t));
  }

  get port(): number {
    return this.service.port;
  }

  get server(): Started {
    if (this.#server === undefined) throw new Error('the server has not been started');
    return this.#server;
  }

  get isRunning(): boolean {
    return this.#server?.exit === null;
  }

  pathOf(name: string): string {
    return join(this.service.directory, name);
  }

  /** The entries of `dir`, without kvraft's own: its data, and a directory that has nothing but its guard. */
  get files(): string[] {
    const isGuard = (path: string): boolean => {
      const [first, second] = statSync(path).isDirectory() ? readdirSync(path) : [];
      return first !== undefined && second === undefined && isOnlyGuard(join(path, first));
    };
    return readdirSync(this.pathOf('')).filter((name) => name !== 'kvraft' && !isGuard(this.pathOf(name)));
  }

  /** Returns false if the server exits instead. */
  start(configuration: Configuration, ...more: string[]): Promise<boolean> {
    this.configure(configuration, ...more);
    return this.launch().ready();
  }

  /** Writes the files, and sets the flags of the next start. */
  configure({ lines, flags, users }: Configuration, ...more: string[]): void {
    const [file, aclFile] = [join(this.home, 'redis.conf'), join(this.home, 'users.acl')];
    if (users !== undefined) writeFileSync(aclFile, `${users.join('\n')}\n`);
    const own = ['bind 127.0.0.1', ...(users === undefined ? [] : [`aclfile ${aclFile}`])];
    writeFileSync(file, `${[...own, ...lines].join('\n')}\n`);
    this.#args = [file, ...flags, ...more];
  }

  launch(): Started {
    return (this.#server = this.service.launch(this.#program, this.#args));
  }

  /** Kills the server, and empties its directory. */
  async erase(): Promise<void> {
    await this.#server?.stop('SIGKILL');
    for (const name of readdirSync(this.pathOf(''))) rmSync(this.pathOf(name), { recursive: true });
  }

  /** Returns a connection that has logged in. It closes if a reply does not come. */
  async connect(): Promise<RawRedis> {
    const redis = new RawRedis(this.port);
    redis.socket.setTimeout(PATIENCE_MS, () => redis.socket.destroy());
    if (this.login !== undefined) await redis.call(this.login);
    return redis;
  }

  /** Sends commands on a new connection. Like many clients, it continues after an error. */
  async askAll(...commands: readonly Command[]): Promise<string[]> {
    using redis = await this.connect();
    const replies: string[] = [];
    for (const command of commands) replies.push(await redis.call(command));
    return replies;
  }

  /** Returns the last reply, without this server's port and paths. */
  async ask(...commands: readonly Command[]): Promise<string> {
    return ((await this.askAll(...commands)).at(-1) ?? '')
      .replaceAll(this.pathOf(''), '<dir>')
      .replaceAll(this.home, '<home>')
      .replaceAll(new RegExp(`\\b${this.port}\\b`, 'g'), '<port>');
  }

  /** Returns null if CONFIG GET omits the parameter. */
  async parameter(name: string): Promise<string | null> {
    return /^\*2 \$\d+ \S+ \$\d+ (.*)$/s.exec(await this.ask(['CONFIG', 'GET', name]))?.[1] ?? null;
  }

  async info(field: string): Promise<string | null> {
    return new RegExp(` ${field}:(\\S*)`).exec(await this.ask('INFO'))?.[1] ?? null;
  }

  /** Waits until no file is being written. */
  async settle(): Promise<void> {
    const isBusy = async (): Promise<boolean> =>
      /(_in_progress|_scheduled):1/.test(await this.ask('INFO persistence'));
    await until('the server has written its files', async () => !(await isBusy()), PATIENCE_MS);
  }

  /** Whether the server goes on serving. A wait of its own gives it the time to act on a signal. */
  async isServing(): Promise<boolean> {
    return (await this.ask('BLPOP none 0.3')) !== CLOSED;
  }

  /** The keys of all databases. */
  async data(): Promise<string[]> {
    const lines: string[] = [];
    for (const [counts, index] of (await this.ask('INFO keyspace')).matchAll(/db(\d+):keys=\d+,expires=\d+/g))
      lines.push([counts, ...(await this.askAll(`SELECT ${index}`, ...READS))].join(' '));
    return lines;
  }

  /** The keys that Valkey loads from a copy of a snapshot. */
  async dataIn(file: string): Promise<string[] | string> {
    if (!existsSync(file)) return 'no file';
    const reader = await Side.create(this.#t, 'valkey-server');
    copyFileSync(file, reader.pathOf('dump.rdb'));
    const data = (await reader.start({ lines: [], flags: [] })) ? await reader.data() : 'an invalid file';
    await reader.erase();
    return data;
  }

  /** Runs `valkey-cli`, and returns whether it has succeeded. */
  cli(...args: string[]): Promise<boolean> {
    const program = join(dirname(programFile('valkey-server')), 'valkey-cli');
    return new Promise((resolve) =>
      execFile(program, ['-p', String(this.port), ...args], { timeout: PATIENCE_MS }, (error) =>
        resolve(error === null),
      ),
    );
  }
}
