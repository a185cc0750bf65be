import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import type { MonitorStatus } from '#dist/server/status/member-status.js';
import { Command, Program } from './command.ts';
import { freePorts } from './ports.ts';
import { executableOf, ProcessCluster, STATUS_MS_MAX, until } from './processes.ts';

interface MonitorAddress {
  readonly Id: number;
  readonly Hostname: string;
  readonly Port: number;
}

/** A primary-backup cluster of real processes: servers, and the monitors of their view service. */
export class PrimaryBackupCluster {
  readonly servers: ProcessCluster;
  readonly monitors: readonly MonitorAddress[];
  /** The build directory of each monitor that does not run the current build. */
  readonly builds = new Map<number, string>();
  readonly #running = new Map<number, Program>();

  private constructor(servers: ProcessCluster, monitors: readonly MonitorAddress[]) {
    this.servers = servers;
    this.monitors = monitors;
  }

  /** Writes the configuration without starting anything. */
  static async create(
    servers: number,
    monitors: number,
    extraOf?: (server: number) => object,
    more: object = {},
  ): Promise<PrimaryBackupCluster> {
    const ports = await freePorts(monitors);
    const addresses = ports.map((Port, Id) => ({ Id, Hostname: '127.0.0.1', Port }));
    // A long ping timeout prevents view changes on a busy machine. A process that exits is still detected immediately.
    const extra = {
      engine: 'primary-backup',
      monitors: addresses,
      pingIntervalMs: 50,
      deadPings: 40,
      ...more,
    };
    return new PrimaryBackupCluster(await ProcessCluster.create(servers, extra, extraOf), addresses);
  }

  /** Starts all processes and waits until all servers accept clients and the backup is in sync. */
  async startAll(): Promise<void> {
    this.startMonitors(...this.monitors.map(({ Id }) => Id));
    this.servers.startAll();
    await this.servers.up();
    await this.inSync();
  }

  startMonitors(...ids: readonly number[]): void {
    for (const id of ids) this.startMonitor(id);
  }

  /** Starts a monitor with additional arguments. */
  startMonitor(id: number, ...more: readonly string[]): Program {
    const args = ['monitor', String(id), '--config', this.servers.configFile, ...more];
    const build = this.builds.get(id);
    const command = build === undefined ? new Command(...args) : new Program(executableOf(build), args);
    this.#running.set(id, command);
    return command;
  }

  /** The monitor's log since it started. */
  logOf(id: number): string {
    return this.#running.get(id)?.stderr ?? '';
  }

  async killMonitors(...ids: readonly number[]): Promise<void> {
    await Promise.all(
      ids.map(async (id) => {
        const command = this.#running.get(id);
        this.#running.delete(id);
        command?.process.kill('SIGKILL');
        await command?.ended();
      }),
    );
  }

  /** Writes a configuration that reaches the monitors through a proxy's port, and returns its path. */
  configThrough(port: number): string {
    const config = JSON.parse(readFileSync(this.servers.configFile, 'utf8')) as {
      monitors: MonitorAddress[];
    };
    const monitors = config.monitors.map((monitor) => ({ ...monitor, Port: port }));
    const file = join(this.servers.folder, `config-through-${port}.json`);
    writeFileSync(file, JSON.stringify({ ...config, monitors }));
    return file;
  }

  async monitorStatus(id: number): Promise<MonitorStatus | null> {
    const { Hostname, Port } = this.monitors[id] as MonitorAddress;
    try {
      const { tls, secret } = this.servers;
      const address = { host: Hostname, port: Port, tls, secret, timeoutMs: STATUS_MS_MAX };
      return (await askAdmin(address, { ask: 'status' })) as MonitorStatus | null;
    } catch {
      return null;
    }
  }

  /** The status of the leading monitor. */
  async service(): Promise<MonitorStatus | null> {
    const rows = await Promise.all(this.monitors.map(({ Id }) => this.monitorStatus(Id)));
    return rows.find((row) => row?.role === 'leader') ?? null;
  }

  /** Waits until the view service reports that the backup is in sync, and returns its status. */
  inSync(more: (status: MonitorStatus) => boolean = () => true): Promise<MonitorStatus> {
    return until('primary and backup are in sync', async () => {
      const status = await this.service();
      return status?.inSync === true && more(status) ? status : null;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.killMonitors(...this.#running.keys());
    await this.servers[Symbol.asyncDispose]();
  }
}
