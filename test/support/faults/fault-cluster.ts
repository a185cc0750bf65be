import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Client } from 'kvraft/client';
import type { Problem } from '#dist/api/http/problems.js';
import { createPrng } from '#dist/base/prng.js';
import { readConfig } from '#dist/server/config/config.js';
import { openClusterKeys } from '#dist/server/security/cluster-secret.js';
import { kvraft, type CommandResult } from '../command.ts';
import { ProcessCluster, STATUS_MS_MAX } from '../processes.ts';
import { ProxiedNetwork } from '../scenarios/proxied-network.ts';
import { SmallDisk } from '../small-disk.ts';
import { shiftedClocks } from './clock-control.ts';
import type { ClockOffsets } from './shifted-clocks.ts';

export interface Layout {
  /** Default: 3. */
  readonly size?: number;
  readonly engine?: 'raft' | 'primary-backup';
  readonly hasTls?: true;
  readonly settings?: object;
}

const DISK_MEBIBYTES = 1_024;
const REPEAT_MS = 200;

/** Server processes, each on its own file system, with the means to plant faults and to observe them as an operator does. */
export class FaultCluster implements AsyncDisposable {
  readonly servers: ProcessCluster;
  /** The credentials for HTTP, as `user:password`. */
  login: string | null = null;
  readonly #disks: readonly SmallDisk[];
  readonly #cleanups: (() => unknown)[] = [];

  private constructor(servers: ProcessCluster) {
    this.servers = servers;
    this.#disks = servers.ids.map((id) =>
      SmallDisk.mount(join(servers.folder, 'data', `server-${id}`), DISK_MEBIBYTES),
    );
  }

  /** Writes the configuration without starting anything. */
  static async create({ size = 3, engine = 'raft', hasTls, settings }: Layout): Promise<FaultCluster> {
    const monitors = engine === 'raft' ? 0 : 1;
    const servers = await ProcessCluster.create(
      { size, monitors, tls: hasTls === true, ports: ['HttpPort', 'RedisPort'] },
      settings,
    );
    // A fault can add a cluster secret without TLS.
    Object.assign(servers, await openClusterKeys(readConfig(servers.configFile)));
    return new FaultCluster(servers);
  }

  /** Starts all processes, and waits until they have settled. Returns the leader, a follower or the backup, and the third server. */
  async start(): Promise<[number, number, number]> {
    const { servers } = this;
    await servers.launch();
    await this.write();
    const { leaderId, voters } = await servers.converged();
    return [...new Set([leaderId, ...voters, ...servers.ids])] as [number, number, number];
  }

  /** Starts a single server. Returns a function that skips the time for which the advice says that a message stays. */
  async startWithClocks(): Promise<(seconds: number) => void> {
    const shift = this.controlClocks(0);
    await this.start();
    return (seconds) => shift({ wallMs: 1_000 * seconds, monotonicMs: 1_000 * seconds });
  }

  async restart(id: number, settings?: object): Promise<void> {
    await this.servers.kill('SIGTERM', id);
    if (settings !== undefined) this.servers.configure(id, settings);
    this.servers.start(id);
    await this.servers.up();
  }

  disk(id: number): SmallDisk {
    return this.#disks[id] as SmallDisk;
  }

  redisPort(id: number): number {
    return this.servers.ports('RedisPort')[id] as number;
  }

  /** Call this before `start`. */
  async proxyNetwork(): Promise<ProxiedNetwork> {
    const network = await ProxiedNetwork.between(this.servers, createPrng(1));
    this.defer(() => network.close());
    return network;
  }

  /** Call this before `start`. Returns a function that shifts the clocks of the running server. */
  controlClocks(id: number): (offsets: ClockOffsets) => void {
    return shiftedClocks(this.servers, id);
  }

  /** Connects to one server only. */
  async connect(id: number, login: object = {}): Promise<Client> {
    const servers = `127.0.0.1:${this.servers.address(id).ClientPort}`;
    const client = await connect({ servers, learnServers: false, ...login });
    this.defer(() => client.close());
    return client;
  }

  /** Checks that a write succeeds. */
  async write(): Promise<void> {
    const { status, body } = await this.request(0, '/v1/keys/probe', 'x');
    assert.ok(status === 201 || status === 204, `${status} ${body}`);
  }

  /** Writes through a server until the cluster ends, whether or not the writes succeed. */
  keepWriting(id: number, value = 'x'): void {
    const state = { isActive: true };
    this.defer(() => (state.isActive = false));
    void (async () => {
      while (state.isActive) await Promise.all([this.request(id, '/v1/keys/load', value), sleep(REPEAT_MS)]);
    })();
  }

  /** Sends a GET, or a PUT of `value`. The status is 0 if there is no response. */
  async request(id: number, path: string, value?: string): Promise<{ status: number; body: string }> {
    const request = (this.servers.tls === null ? http : https).request({
      host: '127.0.0.1',
      port: this.servers.ports('HttpPort')[id],
      path,
      method: value === undefined ? 'GET' : 'PUT',
      agent: false,
      auth: this.login,
      ca: this.servers.tls === null ? undefined : readFileSync(this.servers.ca),
      signal: AbortSignal.timeout(STATUS_MS_MAX),
    });
    request.on('error', () => undefined).end(value);
    try {
      const [response] = (await once(request, 'response')) as [http.IncomingMessage];
      return { status: response.statusCode ?? 0, body: await text(response) };
    } catch (error) {
      return { status: 0, body: String(error) };
    }
  }

  run(...args: string[]): Promise<CommandResult> {
    return kvraft(...args, '--config', this.servers.configFile);
  }

  async status(): Promise<{ exitCode: number | null; problems: Problem[] }> {
    const { code, stdout } = await this.run('status', '--json');
    return { exitCode: code, problems: (JSON.parse(stdout) as { problems: Problem[] }).problems };
  }

  defer(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _ = this.servers;
    await Promise.allSettled(this.#cleanups.map(async (cleanup) => cleanup()));
    for (const disk of this.#disks) disk[Symbol.dispose]();
  }
}
