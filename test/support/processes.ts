import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import type { ClusterSecret } from '#dist/replication/net/cluster-secret.js';
import type { Tls } from '#dist/common/tls/tls.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import type { Program } from './command.ts';
import { freePorts } from './ports.ts';
import { SlowDisk } from './slow-disk.ts';
import { TextClient } from './text-client.ts';
import { throttle } from './throttle.ts';

/** The build under test. */
const THIS = join(import.meta.dirname, '..', '..', '..');
const POLL_MS = 50;
const TIMEOUT_MS = 30_000;
/** Long enough that a server which is short of CPU time is not mistaken for one that is down. */
export const STATUS_MS_MAX = 10_000;
/** How long `leader` waits for a running server that does not respond. It may have other credentials, and never respond. */
const START_MS_MAX = 15_000;

/** Settings with which a busy machine does not cause an election. */
export const STEADY = { electionTimeoutMs: 3_000, diskStallMsMax: 20_000 };
let timeouts: object = STEADY;

/**
 * Gives this test file's clusters production's timeouts instead of `STEADY`, for tests that time a failover or show that
 * some load causes none. The test runner finds this call, and runs no other file at the same time.
 */
export function useProductionTimeouts(): void {
  timeouts = {};
}

/** Set by the pass of `npm run test:full` that tests client threads. */
const CLIENT_THREADS = process.env['KVRAFT_TEST_CLIENT_THREADS'];
const threads = CLIENT_THREADS === undefined ? {} : { clientThreads: Number(CLIENT_THREADS) };

export interface ServerAddress {
  readonly Id: number;
  readonly Hostname: string;
  readonly ClientPort: number;
  readonly LogPort: number;
}

/**
 * Polls until `probe` returns a value other than null, undefined or false. On timeout, the error names the
 * condition `what`.
 */
export async function until<T>(
  what: string,
  probe: () => Promise<T | null | undefined | false>,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const end = performance.now() + timeoutMs;
  for (;;) {
    const value = await probe();
    if (value !== null && value !== undefined && value !== false) return value;
    if (performance.now() > end) throw new Error(`timed out waiting until ${what}`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** The path of a build's `kvraft` executable. */
export const executableOf = (build: string): string => join(build, 'bin', 'kvraft.js');

/** Returns false if the process has ended. */
export function trySignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/** Whether a process with this ID exists. */
export const isAlive = (pid: number): boolean => trySignal(pid, 0);

/** A cluster of real server processes in a temporary directory. */
export class ProcessCluster {
  readonly folder: string;
  readonly configFile: string;
  readonly servers: readonly ServerAddress[];
  readonly #children = new Map<number, ChildProcess>();
  readonly #adopted: Program[] = [];
  /** The configuration files of servers that do not use the shared one. */
  readonly #configFiles = new Map<number, string>();
  readonly #disks = new Map<number, SlowDisk>();
  /** The build directory of each server that does not run the current build. */
  readonly builds = new Map<number, string>();
  /** The command, such as `env` or `prlimit`, through which each server is started. */
  readonly launchers = new Map<number, readonly string[]>();
  /** The Node.js executable for newly started servers. */
  node: string = process.execPath;
  /** Where newly started servers log: to `logs`, or to a file descriptor. */
  stderr: 'pipe' | number = 'pipe';
  /** The open-file limit for newly started servers. If null, they inherit that of this process. */
  openFilesMax: number | null = null;
  /** The TLS credentials for status requests, if the servers use TLS. */
  tls: Tls | null = null;
  /** The cluster secret for status requests, if the servers require one. */
  secret: ClusterSecret | null = null;
  /** The tail of each server's standard error. */
  readonly logs = new Map<number, string>();

  private constructor(folder: string, servers: readonly ServerAddress[], extra: object) {
    this.folder = folder;
    this.servers = servers;
    this.configFile = join(folder, 'config.json');
    writeFileSync(
      this.configFile,
      JSON.stringify({ path: 'data', servers, ...timeouts, ...threads, ...extra }),
    );
  }

  /**
   * Writes the configuration without starting anything. `extra` has additional top-level settings, and
   * `extraOf` returns those of each server.
   */
  static async create(
    size: number,
    extra: object = {},
    extraOf: (id: number) => object = () => ({}),
  ): Promise<ProcessCluster> {
    const ports = await freePorts(size * 2);
    const servers = Array.from({ length: size }, (_, id) => ({
      Id: id,
      Hostname: '127.0.0.1',
      ClientPort: ports[id] ?? 0,
      LogPort: ports[size + id] ?? 0,
      ...extraOf(id),
    }));
    return new ProcessCluster(mkdtempSync(join(tmpdir(), 'kvraft-test-')), servers, extra);
  }

  /** Makes servers reach their peers through proxy ports, from their next start. */
  routePeers(portOf: (from: number, to: number) => number): void {
    const config = JSON.parse(readFileSync(this.configFile, 'utf8')) as { servers: ServerAddress[] };
    for (const from of this.ids) {
      const servers = config.servers.map((server) =>
        server.Id === from ? server : { ...server, LogPort: portOf(from, server.Id) },
      );
      const file = join(this.folder, `config-${from}.json`);
      writeFileSync(file, JSON.stringify({ ...config, servers }));
      this.#configFiles.set(from, file);
    }
  }

  /** Adds settings to one server's configuration, from its next start. */
  configure(id: number, fields: object): void {
    const file = join(this.folder, `config-${id}.json`);
    const config = JSON.parse(readFileSync(this.configFile, 'utf8')) as object;
    writeFileSync(file, JSON.stringify({ ...config, ...fields }));
    this.#configFiles.set(id, file);
  }

  /** Gives servers a disk that the test can slow down, from their next start. */
  slowDisk(...ids: number[]): SlowDisk {
    const disk = new SlowDisk(this.folder);
    for (const id of ids) this.#disks.set(id, disk);
    return disk;
  }

  /** Pauses a server 80% of the time, until the result is disposed of. */
  throttle(id: number): Disposable {
    const pid = this.pid(id);
    if (pid === undefined) throw new Error(`server ${id} is not running`);
    return throttle(pid);
  }

  get ids(): number[] {
    return this.servers.map(({ Id }) => Id);
  }

  get running(): number[] {
    return [...this.#children.keys()];
  }

  /** The process ID of a running server. */
  pid(id: number): number | undefined {
    return this.#children.get(id)?.pid;
  }

  start(...ids: number[]): void {
    for (const id of ids) this.#spawn(id);
  }

  startRebuild(id: number): void {
    this.startWith(id, '--rebuild');
  }

  /** Starts a server with additional arguments. */
  startWith(id: number, ...more: string[]): void {
    this.#spawn(id, ...more);
  }

  #spawn(id: number, ...more: string[]): void {
    const configFile = this.#configFiles.get(id) ?? this.configFile;
    const kvraft = executableOf(this.builds.get(id) ?? THIS);
    const command = [this.node, kvraft, 'server', String(id), '--config', configFile, ...more];
    command.unshift(...(this.#disks.get(id)?.launcher ?? []));
    command.unshift(...(this.launchers.get(id) ?? []));
    if (this.openFilesMax !== null)
      command.unshift('sh', '-c', `ulimit -n ${this.openFilesMax}; exec "$0" "$@"`);
    const [file = '', ...args] = command;
    const child = spawn(file, args, { stdio: ['ignore', 'ignore', this.stderr] });
    this.#children.set(id, child);
    child.stderr?.on('data', (chunk: Buffer) => {
      this.logs.set(id, `${this.logs.get(id) ?? ''}${chunk.toString()}`.slice(-20_000));
    });
    child.once('exit', () => {
      if (this.#children.get(id) === child) this.#children.delete(id);
    });
    // Otherwise a test that waits for this server would only report a timeout.
    child.once('close', (code) => {
      if (code !== null && code !== 0)
        console.error(`server ${id} exited with code ${code}: …${this.logs.get(id)?.slice(-600) ?? ''}`);
    });
  }

  /** Makes the cluster stop a program that writes to its directory, such as a joined server, before it removes the directory. */
  adopt(program: Program): Program {
    this.#adopted.push(program);
    return program;
  }

  startAll(): void {
    this.start(...this.ids);
  }

  /** Signals servers and waits for them to exit. Returns their exit codes, or null for those killed by the signal. */
  async kill(signal: NodeJS.Signals, ...ids: number[]): Promise<(number | null)[]> {
    return Promise.all(
      ids.map(async (id) => {
        const child = this.#children.get(id);
        if (child === undefined) throw new Error(`server ${id} is not running`);
        const exit = once(child, 'exit');
        child.kill(signal);
        const [code] = (await exit) as [number | null];
        return code;
      }),
    );
  }

  /** Waits until the server exits by itself and its log is complete, and returns its exit code. */
  async exitOf(id: number): Promise<number | null> {
    const child = this.#children.get(id);
    if (child === undefined) throw new Error(`server ${id} is not running`);
    return ((await once(child, 'close')) as [number | null])[0];
  }

  signal(signal: NodeJS.Signals, id: number): void {
    this.#children.get(id)?.kill(signal);
  }

  address(id: number): ServerAddress {
    const server = this.servers.find(({ Id }) => Id === id);
    if (server === undefined) throw new Error(`no server ${id}`);
    return server;
  }

  client(id: number): Promise<TextClient> {
    return TextClient.connect(this.address(id).ClientPort);
  }

  async status(id: number): Promise<ServerStatus | null> {
    const { Hostname, LogPort } = this.address(id);
    try {
      return (await askAdmin(
        { host: Hostname, port: LogPort, tls: this.tls, secret: this.secret, timeoutMs: STATUS_MS_MAX },
        { ask: 'status' },
      )) as ServerStatus;
    } catch {
      return null;
    }
  }

  /** Waits until every running server responds. */
  async up(): Promise<void> {
    await until('all servers respond', async () => {
      const rows = await Promise.all(this.running.map((id) => this.status(id)));
      return rows.every((row) => row !== null);
    });
  }

  /**
   * Waits until a majority of all servers agree on a leader, and returns its ID. Also waits for servers that
   * are still starting, so that the caller can connect to any of them.
   */
  leader(): Promise<number> {
    const startedByMs = performance.now() + START_MS_MAX;
    return until('a leader is known', async () => {
      const rows = await Promise.all(this.running.map((id) => this.status(id)));
      if (rows.includes(null) && performance.now() < startedByMs) return null;
      const leader = rows.find((row) => row?.role === 'leader');
      // The first leader refuses RPC clients until it has founded the cluster.
      if (leader === undefined || leader === null || leader.clusterId === '') return null;
      const followers = rows.filter((row) => row?.leaderId === leader.id && row.term === leader.term);
      return followers.length * 2 > this.servers.length ? { id: leader.id } : null;
    }).then(
      ({ id }) => id,
      (error: unknown) => {
        const logs = [...this.logs].map(([id, log]) => `server ${id}: …${log.slice(-600)}`);
        throw new Error([String(error), `running: ${this.running.join(', ')}`, ...logs].join('\n'));
      },
    );
  }

  /** Waits until all running servers have applied the same index, then checks that their states are equal. */
  async converged(timeoutMs = TIMEOUT_MS): Promise<ServerStatus> {
    const rows = await until(
      'all servers have applied the same index',
      async () => {
        const all = await Promise.all(this.running.map((id) => this.status(id)));
        const first = all[0];
        const same = all.every(
          (row) =>
            row !== null && row.lastApplied === first?.lastApplied && row.commitIndex === row.lastApplied,
        );
        return same ? all : null;
      },
      timeoutMs,
    );
    const [first] = rows;
    if (first === null || first === undefined) throw new Error('no server is running');
    for (const row of rows) {
      if (row?.stateHash !== first.stateHash || row.keys !== first.keys) {
        throw new Error(`states differ: ${JSON.stringify(rows)}`);
      }
    }
    return first;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of this.#adopted) program[Symbol.dispose]();
    await this.kill('SIGKILL', ...this.running);
    await Promise.all(this.#adopted.map((program) => program.ended()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
