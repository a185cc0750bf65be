import { writePastTheLog } from '../../support/past-the-log.ts';
import { freePorts } from '../../support/ports.ts';
import { PrimaryBackupCluster } from '../../support/primary-backup.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

export const engines = ['raft', 'primary-backup'] as const;
export type Engine = (typeof engines)[number];

const SERVERS = 3;
const MIB = 1024 * 1024;
/** A configuration for `start` that retains little log, so that a server that was down needs a snapshot. */
export const SHORT_LOG = { logBytesMax: MIB };
const TOOK_SNAPSHOT = /installed a snapshot|took over the state of the primary/;

/**
 * Three servers, each of which can run a different build. With primary-backup there are also three monitors,
 * each running the build of the server with the same ID.
 */
export class MixedCluster {
  readonly servers: ProcessCluster;
  readonly memcachedPorts: readonly number[];
  readonly #monitors: PrimaryBackupCluster | null;

  private constructor(
    servers: ProcessCluster,
    memcachedPorts: readonly number[],
    monitors: PrimaryBackupCluster | null,
  ) {
    this.servers = servers;
    this.memcachedPorts = memcachedPorts;
    this.#monitors = monitors;
  }

  /** Starts a cluster of one build. `config` has additional configuration fields. */
  static async start(engine: Engine, build: string, config: object = {}): Promise<MixedCluster> {
    const ports = await freePorts(SERVERS);
    const extraOf = (id: number): object => ({ MemcachedPort: ports[id] });
    const monitors =
      engine === 'raft' ? null : await PrimaryBackupCluster.create(SERVERS, SERVERS, extraOf, config);
    const servers = monitors?.servers ?? (await ProcessCluster.create(SERVERS, config, extraOf));
    const cluster = new MixedCluster(servers, ports, monitors);
    for (const id of servers.ids) {
      servers.builds.set(id, build);
      monitors?.builds.set(id, build);
    }
    monitors?.startMonitors(...servers.ids);
    servers.startAll();
    try {
      await cluster.whole();
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return cluster;
  }

  buildOf(id: number): string | undefined {
    return this.servers.builds.get(id);
  }

  /** The ID of the leader or primary. */
  async leader(): Promise<number> {
    if (this.#monitors === null) return this.servers.leader();
    const { primary } = await this.#monitors.inSync();
    return primary ?? 0;
  }

  /** Waits until all servers respond and have caught up, so that any one of them can fail. */
  async whole(): Promise<void> {
    await this.servers.up();
    const leader = await this.leader();
    const { commitIndex = 0 } = (await this.servers.status(leader)) ?? {};
    await until('all servers have caught up', async () => {
      const rows = await Promise.all(this.servers.ids.map((id) => this.servers.status(id)));
      return rows.every((row) => row !== null && row.lastApplied >= commitIndex);
    });
  }

  /** Stops a server gracefully and restarts it with another build. */
  async change(id: number, build: string): Promise<void> {
    await this.servers.kill('SIGTERM', id);
    this.servers.builds.set(id, build);
    if (this.#monitors !== null) {
      await this.#monitors.killMonitors(id);
      this.#monitors.builds.set(id, build);
      this.#monitors.startMonitors(id);
    }
    this.servers.start(id);
    await this.whole();
  }

  /** Makes a server the leader, by stopping the leader while the only other candidate is down. */
  async lead(id: number): Promise<void> {
    for (let leader = await this.leader(); leader !== id; leader = await this.leader()) {
      const third = this.servers.ids.find((other) => other !== id && other !== leader) ?? 0;
      await this.servers.kill('SIGTERM', third);
      // Only a backup that is in sync can take over.
      await this.#monitors?.inSync(({ backup }) => backup === id);
      await this.servers.kill('SIGTERM', leader);
      this.servers.start(third, leader);
      await this.whole();
    }
  }

  /** Kills a server, keeps it down while `act` runs, and starts it again. */
  async crash(id: number, act: () => Promise<void>): Promise<void> {
    await this.servers.kill('SIGKILL', id);
    await act();
    this.servers.start(id);
    await this.whole();
  }

  /** Makes the leader send a snapshot to a server, by keeping that server down. Requires `SHORT_LOG`. */
  async sendSnapshot(to: number): Promise<void> {
    const { logs } = this.servers;
    const from = await this.leader();
    await this.crash(to, async () => {
      await writePastTheLog(this.servers, from, 0);
      logs.delete(to);
    });
    await until('the server has installed a snapshot', async () => TOOK_SNAPSHOT.test(logs.get(to) ?? ''));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#monitors ?? this.servers)[Symbol.asyncDispose]();
  }
}
