import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import type { ClusterSecret } from '#dist/replication/net/cluster-secret.js';
import type { Tls } from '#dist/common/tls/tls.js';
import type { MonitorStatus } from '#dist/server/status/member-status.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { Program } from './command.ts';
import type { Authority } from './common/tls/authority.ts';
import type { PausePoint } from './pause-preload.ts';
import { pausableAt, pauseAt, type Pause } from './pause.ts';
import { freePorts } from './ports.ts';
import { whyUnsettled } from './settled.ts';
import { SlowDisk } from './slow-disk.ts';
import { TextClient } from './text-client.ts';
import { throttle } from './throttle.ts';

/** The build under test. */
const THIS = join(import.meta.dirname, '..', '..', '..');
const POLL_MS = 50;
const TIMEOUT_MS = 30_000;
/** Long enough for an election, a rebuild and a checkpoint in a row. */
const SETTLE_MS_MAX = 90_000;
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

/** A long ping timeout prevents view changes on a busy machine. A process that exits is still detected immediately. */
const PRIMARY_BACKUP = { engine: 'primary-backup', pingIntervalMs: 50, deadPings: 40 };

type OptionalPort = 'EtcdPort' | 'HttpPort' | 'MemcachedPort' | 'RedisPort' | 'SentinelPort';

export interface Layout {
  readonly size: number;
  /** With monitors, the engine is primary-backup. */
  readonly monitors?: number;
  /** Further listeners, for which each server gets a free port. */
  readonly ports?: readonly OptionalPort[];
  /** Turns on TLS, with a certificate from this authority or from a new one. */
  readonly tls?: Authority | boolean;
  /** Starts the servers with the pause points of `pause-preload.ts`. */
  readonly isPausable?: boolean;
}

interface MonitorAddress {
  readonly Id: number;
  readonly Hostname: string;
  readonly Port: number;
}

export interface ServerAddress extends Readonly<Partial<Record<OptionalPort, number>>> {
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

/** Returns null if the member at this peer port does not respond. */
async function statusAt<Status>(
  { tls, secret }: ProcessCluster,
  host: string,
  port: number,
): Promise<Status | null> {
  try {
    return (await askAdmin(
      { host, port, tls, secret, timeoutMs: STATUS_MS_MAX },
      { ask: 'status' },
    )) as Status;
  } catch {
    return null;
  }
}

/** Checks that servers at the same index have the same state. */
function assertSameState(rows: readonly (ServerStatus | null)[]): void {
  const [first] = rows;
  if (rows.some((row) => row?.stateHash !== first?.stateHash || row?.keys !== first?.keys))
    throw new Error(`states differ: ${JSON.stringify(rows)}`);
}

/** The processes of a primary-backup cluster's view service. Each runs the build of the server with the same ID. */
class Monitors {
  readonly addresses: readonly MonitorAddress[];
  readonly #cluster: ProcessCluster;
  readonly #running = new Map<number, Program>();

  constructor(cluster: ProcessCluster, addresses: readonly MonitorAddress[]) {
    this.#cluster = cluster;
    this.addresses = addresses;
  }

  get ids(): number[] {
    return this.addresses.map(({ Id }) => Id);
  }

  start(...ids: readonly number[]): void {
    for (const id of ids) this.startWith(id);
  }

  startAll(): void {
    this.start(...this.ids);
  }

  /** Starts a monitor with additional arguments. */
  startWith(id: number, ...more: readonly string[]): Program {
    const { builds, configFile } = this.#cluster;
    const args = ['monitor', String(id), '--config', configFile, ...more];
    const program = new Program(executableOf(builds.get(id) ?? THIS), args);
    this.#running.set(id, program);
    return program;
  }

  /** The monitor's log since it started. */
  logOf(id: number): string {
    return this.#running.get(id)?.stderr ?? '';
  }

  async kill(...ids: readonly number[]): Promise<void> {
    await Promise.all(
      ids.map(async (id) => {
        const program = this.#running.get(id);
        this.#running.delete(id);
        program?.process.kill('SIGKILL');
        await program?.ended();
      }),
    );
  }

  /** Writes a configuration that reaches the monitors through a proxy's port, and returns its path. */
  configThrough(port: number): string {
    const { configFile, folder } = this.#cluster;
    const config = JSON.parse(readFileSync(configFile, 'utf8')) as object;
    const monitors = this.addresses.map((monitor) => ({ ...monitor, Port: port }));
    const file = join(folder, `config-through-${port}.json`);
    writeFileSync(file, JSON.stringify({ ...config, monitors }));
    return file;
  }

  status(id: number): Promise<MonitorStatus | null> {
    const { Hostname, Port } = this.addresses[id] as MonitorAddress;
    return statusAt(this.#cluster, Hostname, Port);
  }

  /** The status of the leading monitor. */
  async service(): Promise<MonitorStatus | null> {
    const rows = await Promise.all(this.ids.map((id) => this.status(id)));
    return rows.find((row) => row?.role === 'leader') ?? null;
  }

  /** Waits until the view service reports that the backup is in sync, and returns its status. */
  inSync(more: (status: MonitorStatus) => boolean = () => true): Promise<MonitorStatus> {
    return until('primary and backup are in sync', async () => {
      const status = await this.service();
      return status?.inSync === true && more(status) ? status : null;
    });
  }
}

/** A cluster of real server processes in a temporary directory. */
export class ProcessCluster {
  readonly folder: string;
  readonly configFile: string;
  readonly servers: readonly ServerAddress[];
  /** Under Raft, there are none. */
  readonly monitors: Monitors;
  #authority: Authority | null = null;
  /** By server ID. Empty unless the servers are pausable. */
  #pausePorts: readonly number[] = [];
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

  private constructor(servers: readonly ServerAddress[], monitors: readonly MonitorAddress[]) {
    this.folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    this.servers = servers;
    this.monitors = new Monitors(this, monitors);
    this.configFile = join(this.folder, 'config.json');
  }

  /**
   * Writes the configuration without starting anything. A number is the size of a plain Raft cluster. `extra` has
   * additional top-level settings, and `extraOf` returns those of each server.
   */
  static async create(
    layout: Layout | number,
    extra: object = {},
    extraOf: (id: number) => object = () => ({}),
  ): Promise<ProcessCluster> {
    const {
      size,
      monitors: monitorCount = 0,
      ports: listeners = [],
      tls = false,
      isPausable = false,
    }: Layout = typeof layout === 'number' ? { size: layout } : layout;
    const names = ['ClientPort', 'LogPort', ...listeners];
    const ports = await freePorts(size * names.length);
    const servers = Array.from({ length: size }, (_, Id) => {
      const own = Object.fromEntries(names.map((name, at) => [name, ports[at * size + Id]]));
      return { Id, Hostname: '127.0.0.1', ...own, ...extraOf(Id) } as ServerAddress;
    });
    const monitors = (await freePorts(monitorCount)).map((Port, Id) => ({ Id, Hostname: '127.0.0.1', Port }));
    const cluster = new ProcessCluster(servers, monitors);
    if (isPausable) cluster.#pausePorts = await freePorts(size);
    const engine = monitorCount === 0 ? {} : { ...PRIMARY_BACKUP, monitors };
    const config = { path: 'data', servers, ...timeouts, ...threads, ...engine, ...extra };
    if (tls === false) writeFileSync(cluster.configFile, JSON.stringify(config));
    else await cluster.#writeWithTls(config, tls);
    return cluster;
  }

  /** Loads its modules on demand, because they are large and most tests do not need them. */
  async #writeWithTls(config: object, given: Authority | true): Promise<void> {
    const [{ Authority }, { readConfig }, { openClusterKeys }] = await Promise.all([
      import('./common/tls/authority.ts'),
      import('#dist/server/config/config.js'),
      import('#dist/server/security/cluster-secret.js'),
    ]);
    this.#authority = given === true ? await Authority.create(join(this.folder, 'authority')) : given;
    const tls = await this.#authority.issue(basename(this.folder), { hosts: ['127.0.0.1', 'localhost'] });
    writeFileSync(this.configFile, JSON.stringify({ ...config, tls }));
    Object.assign(this, await openClusterKeys(readConfig(this.configFile, { environment: {} })));
  }

  get authority(): Authority {
    if (this.#authority === null) throw new Error('the layout of this cluster has no tls');
    return this.#authority;
  }

  /** The file with the certificate of `authority`. */
  get ca(): string {
    return join(this.authority.directory, 'ca.pem');
  }

  get hasMonitors(): boolean {
    return this.monitors.addresses.length > 0;
  }

  /** The ports of a listener, by server ID. */
  ports(name: OptionalPort | 'ClientPort'): number[] {
    return this.servers.map((server) => server[name] ?? assert.fail(`server ${server.Id} has no ${name}`));
  }

  /** Deletes data directories, such as `server-1`. */
  wipe(...names: readonly string[]): void {
    for (const name of names) rmSync(join(this.folder, 'data', name), { recursive: true });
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

  /** Stops one kind of work on running servers, until the result is disposed of. They keep responding meanwhile. */
  async pause(ids: number | readonly number[], point: PausePoint): Promise<Pause> {
    const portOf = (id: number): number => this.#pausePorts[id] ?? assert.fail('the layout lacks isPausable');
    return pauseAt([ids].flat().map(portOf), point);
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
    const pausePort = this.#pausePorts[id];
    const options = pausePort === undefined ? [] : [pausableAt(pausePort)];
    const command = [this.node, ...options, kvraft, 'server', String(id), '--config', configFile, ...more];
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

  /** Starts all monitors and servers, and waits until they have settled. Returns the status of the leader. */
  launch(): Promise<ServerStatus> {
    this.monitors.startAll();
    this.startAll();
    return this.settled();
  }

  /** For a function that returns a running cluster: disposes of the cluster if `prepare` fails, because the caller cannot. */
  async preparedBy(prepare: () => Promise<unknown>): Promise<this> {
    try {
      await prepare();
      return this;
    } catch (error) {
      await this[Symbol.asyncDispose]();
      throw error;
    }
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

  status(id: number): Promise<ServerStatus | null> {
    const { Hostname, LogPort } = this.address(id);
    return statusAt(this, Hostname, LogPort);
  }

  statuses(ids: readonly number[] = this.running): Promise<(ServerStatus | null)[]> {
    return Promise.all(ids.map((id) => this.status(id)));
  }

  /** Waits until every running server responds. */
  async up(): Promise<void> {
    await until('all servers respond', async () => !(await this.statuses()).includes(null));
  }

  /**
   * Waits until a majority of all servers agree on a leader, and returns its ID. Also waits for servers that
   * are still starting, so that the caller can connect to any of them.
   */
  leader(): Promise<number> {
    const startedByMs = performance.now() + START_MS_MAX;
    return until('a leader is known', async () => {
      const rows = await this.statuses();
      if (rows.includes(null) && performance.now() < startedByMs) return null;
      const leader = rows.find((row) => row?.role === 'leader');
      // The first leader refuses RPC clients until it has founded the cluster.
      if (leader === undefined || leader === null || leader.clusterId === '') return null;
      const followers = rows.filter((row) => row?.leaderId === leader.id && row.term === leader.term);
      return followers.length * 2 > this.servers.length ? { id: leader.id } : null;
    }).then(
      ({ id }) => id,
      (error: unknown) => this.#fail(String(error)),
    );
  }

  #fail(message: string): never {
    const logs = [...this.logs].map(([id, log]) => `server ${id}: …${log.slice(-600)}`);
    throw new Error([message, `running: ${this.running.join(', ')}`, ...logs].join('\n'));
  }

  /**
   * Waits until these servers, by default the running ones, follow one leader, have no unfinished configuration change, have applied the same
   * index, and have no checkpoint, upgrade or migration left to do. A backup must be in sync. Then checks that their states are equal,
   * and returns the status of the leader. A server checkpoints after a second without writes, so a cluster under load never settles.
   */
  async settled({ ids = this.running, timeoutMs = SETTLE_MS_MAX } = {}): Promise<ServerStatus> {
    let reason: string | null = null;
    const probe = async (): Promise<ServerStatus[] | null> => {
      const rows = await this.statuses(ids);
      reason = whyUnsettled(rows);
      if (reason === null && this.hasMonitors && ids.length > 1) {
        const { inSync, primary } = (await this.monitors.service()) ?? {};
        if (inSync !== true || primary !== rows[0]?.leaderId) reason = 'the backup is not in sync';
      }
      return reason === null ? rows.filter((row) => row !== null) : null;
    };
    const rows = await until('the cluster has settled', probe, timeoutMs).catch((error: unknown) =>
      this.#fail(`${String(error)}: ${reason}`),
    );
    assertSameState(rows);
    return rows.find(({ id, leaderId }) => id === leaderId) as ServerStatus;
  }

  /**
   * Waits until all running servers have applied the same index, then checks that their states are equal. Unlike `settled`, it
   * needs no leader and no checkpoint.
   */
  async converged(timeoutMs = TIMEOUT_MS): Promise<ServerStatus> {
    const rows = await until(
      'all servers have applied the same index',
      async () => {
        const all = await this.statuses();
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
    assertSameState(rows);
    return first;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of this.#adopted) program[Symbol.dispose]();
    await this.monitors.kill(...this.monitors.ids);
    await this.kill('SIGKILL', ...this.running);
    await Promise.all(this.#adopted.map((program) => program.ended()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
