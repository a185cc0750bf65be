import type { ServerStatus } from '#dist/server/status/status.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { exchange } from './exchange.ts';

/** The listeners that each server has in addition to its ClientPort. */
const LISTENERS = ['raft-golang', 'redirect', 'redirect-legacy', 'rpc', 'memcached', 'http', 'etcd', 'redis'];

/** Both servers append to this audit log, in the directory of the cluster. */
export const auditLog = { file: 'audit.log', writes: ['audited/'] };

export type Role = 'leader' | 'follower';

/** A build of kvraft with two running servers: a leader and a follower. */
export class Subject implements AsyncDisposable {
  readonly build: string;
  readonly cluster: ProcessCluster;
  #servers: readonly ServerStatus[] = [];

  private constructor(build: string, cluster: ProcessCluster) {
    this.build = build;
    this.cluster = cluster;
  }

  static async start(build: string, moreListeners: readonly string[] = []): Promise<Subject> {
    const listeners = [...LISTENERS, ...moreListeners];
    const ports = await freePorts(2 * listeners.length);
    // Long timeouts keep the leader stable on a busy machine.
    const settings = { electionTimeoutMs: 2_500, diskStallMsMax: 30_000, auditLog };
    const cluster = await ProcessCluster.create(2, settings, () => ({
      listen: listeners.map((name) => `${name}:${ports.pop()}`),
    }));
    cluster.builds.set(0, build).set(1, build);
    cluster.startAll();
    await cluster.leader().catch(async (error: unknown) => {
      await cluster[Symbol.asyncDispose]();
      throw error;
    });
    return new Subject(build, cluster);
  }

  /** Removes all keys and determines the current leader. */
  async reset(): Promise<void> {
    this.#servers = await until('both servers agree on the leader', async () => {
      const all = await Promise.all(this.cluster.ids.map((id) => this.cluster.status(id)));
      const rows = all.filter((row) => row !== null);
      const leader = rows.find(({ role }) => role === 'leader');
      return rows.length === all.length && rows.every(({ leaderId }) => leaderId === leader?.id) && rows;
    });
    await exchange(this.port('memcached'), 'flush_all\r\n');
  }

  /** The status of the server that had this role at the last reset. */
  server(of: Role): ServerStatus {
    const server = this.#servers.find(({ role }) => (role === 'leader') === (of === 'leader'));
    if (server === undefined) throw new Error(`the ${of} is not known`);
    return server;
  }

  /** The port of a listener, by its name in `listen`, on the leader or the follower. */
  port(listener: string, of: Role = 'leader'): number {
    const port = this.server(of).listeners.find(({ name }) => name === listener)?.port;
    if (port === undefined) throw new Error(`the ${of} does not serve ${listener}`);
    return port;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }
}
