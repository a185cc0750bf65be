import type { MonitorStatus } from '#dist/server/status/member-status.js';
import { ProcessCluster } from './processes.ts';

/** The earlier interface to a `ProcessCluster` with monitors. Only the disk and damage tests still use it. */
export class PrimaryBackupCluster {
  readonly servers: ProcessCluster;

  private constructor(servers: ProcessCluster) {
    this.servers = servers;
  }

  static async create(
    size: number,
    monitors: number,
    extraOf?: (server: number) => object,
    more: object = {},
  ): Promise<PrimaryBackupCluster> {
    return new PrimaryBackupCluster(await ProcessCluster.create({ size, monitors }, more, extraOf));
  }

  async startAll(): Promise<void> {
    this.servers.monitors.startAll();
    this.servers.startAll();
    await this.servers.up();
    await this.inSync();
  }

  startMonitors(...ids: readonly number[]): void {
    this.servers.monitors.start(...ids);
  }

  inSync(): Promise<MonitorStatus> {
    return this.servers.monitors.inSync();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.servers[Symbol.asyncDispose]();
  }
}
