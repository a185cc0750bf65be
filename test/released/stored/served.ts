import { writeFileSync } from 'node:fs';
import { connect, type Client, type Credentials } from 'kvraft';
import { silentLogger } from '#dist/base/logger.js';
import type { EngineName } from '#dist/replication/replica/members/identity.js';
import { parseConfig, type ClusterConfig } from '#dist/server/config/config.js';
import { startViewServer } from '#dist/server/runtime/view-server.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { freePorts } from '../../support/ports.ts';

/** A configuration without paths, hosts and ports. */
export interface SavedConfig {
  readonly engine?: EngineName;
  readonly servers: readonly { readonly Id: number }[];
  readonly monitors?: readonly { readonly Id: number }[];
  readonly [name: string]: unknown;
}

/** The ports of one server. */
export type Ports = Readonly<Record<'client' | 'http' | 'etcd' | 'redis', number>>;

interface Running {
  stop(): Promise<void>;
}

/** Runs servers and monitors in this process, on real ports and existing data directories. */
export class ServedFolders implements AsyncDisposable {
  /** Can run other processes on the directories first. */
  static beforeStart: ((configFile: string, ids: readonly number[]) => Promise<void>) | undefined;
  readonly #config: ClusterConfig;
  readonly #ids: readonly number[];
  readonly #running = new Map<string, Running>();
  readonly #statuses = new Map<number, () => ServerStatus>();

  private constructor(config: ClusterConfig, ids: readonly number[]) {
    this.#config = config;
    this.#ids = ids;
  }

  /** Starts the servers in `ids`, which have a directory in `root`. The other configured servers stay down. */
  static async start(root: string, saved: SavedConfig, ids: readonly number[]): Promise<ServedFolders> {
    const { servers, monitors = [], ...more } = saved;
    const ports = await freePorts(5 * servers.length + monitors.length);
    const address = (name: string): object => ({ Hostname: '127.0.0.1', [name]: ports.pop() });
    const config = {
      heartbeatIntervalMs: 25,
      electionTimeoutMs: 250,
      ...more,
      path: root,
      servers: servers.map(({ Id }) => ({
        Id,
        ...address('ClientPort'),
        ...address('LogPort'),
        ...address('HttpPort'),
        ...address('EtcdPort'),
        ...address('RedisPort'),
      })),
      monitors: monitors.map(({ Id }) => ({ Id, ...address('Port') })),
    };
    const cluster = new ServedFolders(parseConfig(JSON.stringify(config), `${root}/config.json`), ids);
    writeFileSync(cluster.configFile, JSON.stringify(config));
    await ServedFolders.beforeStart?.(cluster.configFile, ids);
    await Promise.all([
      ...monitors.map(({ Id }) => cluster.#startViewServer(Id)),
      ...ids.map((id) => cluster.#startServer(id)),
    ]);
    return cluster;
  }

  /** The client ports of the running servers. */
  get clientPorts(): number[] {
    const own = this.#config.servers.filter(({ id }) => this.#ids.includes(id));
    return own.map(({ clientPort }) => clientPort);
  }

  ports(id: number): Ports {
    const server = this.#config.servers.find((each) => each.id === id);
    const portOf = (protocol: string): number =>
      server?.listeners.find((each) => each.protocol === protocol)?.port ?? 0;
    return {
      client: server?.clientPort ?? 0,
      http: portOf('http'),
      etcd: portOf('etcd'),
      redis: portOf('redis'),
    };
  }

  status(id: number): ServerStatus {
    const status = this.#statuses.get(id);
    if (status === undefined) throw new Error(`server ${id} is not running`);
    return status();
  }

  /** Connects to one server only, so that the client sees that server's state. */
  client(port: number, credentials: Credentials | null = null): Promise<Client> {
    return connect({ servers: `127.0.0.1:${port}`, learnServers: false, ...TIMEOUTS, ...credentials });
  }

  /** The path of the configuration file, for CLI commands. */
  get configFile(): string {
    return `${this.#config.path}/config.json`;
  }

  /** Restarts the servers one at a time. */
  async restart(): Promise<void> {
    for (const id of this.#ids) {
      await this.#running.get(`server ${id}`)?.stop();
      await this.#startServer(id);
    }
  }

  async #startServer(serverId: number): Promise<void> {
    const server = await startServer({ ...START, config: this.#config, serverId });
    this.#running.set(`server ${serverId}`, server);
    this.#statuses.set(serverId, () => server.status());
  }

  async #startViewServer(monitorId: number): Promise<void> {
    const monitor = await startViewServer({ ...START, config: this.#config, monitorId });
    this.#running.set(`monitor ${monitorId}`, monitor);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map((each) => each.stop()));
  }
}

/** Long timeouts, for a busy machine. */
const TIMEOUTS = { connectTimeout: 60_000, timeout: 60_000 };

const START = {
  logger: silentLogger,
  rebuild: false,
  onFatal(error: Error): void {
    throw error;
  },
};
