import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '#dist/client/index.js';
import { askAdmin } from '#dist/net/admin-client.js';
import type { ServerStatus } from '#dist/server/status.js';
import { singleServerThreads } from '../load/job.ts';
import { loadUser } from '../wires/line-protocols.ts';
import { keyText } from '../wires/wire.ts';
import { freePorts } from './free-ports.ts';
import { ServerProcess } from './server-process.ts';
import { System, type SystemSetup } from './system.ts';

const THIS_CHECKOUT = join(import.meta.dirname, '..', '..', '..');
const SERVERS = 3;
const STATUS_TIMEOUT_MS = 2_000;

interface Build {
  readonly checkout?: string;
  /**
   * `kvraft-users` requires authentication, `kvraft-etcd` is accessed over the etcd API, `alone-…` is a single server.
   */
  readonly name?: Kvraft['name'];
}

/** Three servers of a checkout with the default configuration, unless the name selects a variant. */
export class Kvraft extends System {
  readonly name: 'kvraft' | 'kvraft-users' | 'kvraft-etcd' | keyof typeof singleServerThreads;
  readonly servers: readonly ServerProcess[];
  readonly ports: readonly number[];
  readonly #logPorts: readonly number[];

  private constructor(
    setup: SystemSetup,
    ports: readonly number[],
    { checkout = THIS_CHECKOUT, name = 'kvraft' }: Build,
  ) {
    super(setup);
    this.name = name;
    const { folder } = setup;
    mkdirSync(folder, { recursive: true });
    const clientThreads = (singleServerThreads as Partial<Record<string, number>>)[name];
    const count = clientThreads === undefined ? SERVERS : 1;
    const clientPorts = ports.slice(0, count);
    const etcdPorts = ports.slice(SERVERS * 2);
    this.ports = name === 'kvraft-etcd' ? etcdPorts : clientPorts;
    this.#logPorts = ports.slice(SERVERS, SERVERS + count);
    const servers = clientPorts.map((ClientPort, Id) => ({
      ...{ Id, Hostname: '127.0.0.1', ClientPort, LogPort: this.#logPorts[Id] },
      ...(name === 'kvraft-etcd' && { EtcdPort: etcdPorts[Id] }),
    }));
    const config = join(folder, 'config.json');
    writeFileSync(config, JSON.stringify({ path: 'data', clientThreads, servers }));
    this.servers = servers.map(({ Id }) => {
      const args = ['server', String(Id), '--config', config];
      return new ServerProcess(join(checkout, 'bin', 'kvraft.js'), args, join(folder, `log-${Id}`));
    });
  }

  static async create(setup: SystemSetup, build: Build = {}): Promise<Kvraft> {
    return new Kvraft(setup, await freePorts(SERVERS * 3), build);
  }

  override async start(): Promise<void> {
    await super.start();
    if (this.name !== 'kvraft-users') return;
    const servers = this.ports.map((port) => `127.0.0.1:${port}`);
    const admin = { user: 'admin', password: 'a-word-for-the-administrator' };
    await using founder = await connect({ servers });
    await founder.access.setRole('load', { read: ['config/'], write: [keyText(0).slice(0, 1)] });
    await founder.access.setUser(loadUser.user, { password: loadUser.password, roles: ['load'] });
    await founder.access.setUser(admin.user, { password: admin.password, roles: ['admin'] });
    await using administrator = await connect({ servers, ...admin });
    await administrator.access.enable();
  }

  /** Suspends the servers until `resume`, so that they use no CPU. */
  pause(): void {
    for (const pid of this.pids) process.kill(pid, 'SIGSTOP');
  }

  resume(): void {
    for (const pid of this.pids) process.kill(pid, 'SIGCONT');
  }

  async findLeader(): Promise<number | null> {
    const rows = await Promise.all(this.#logPorts.map((port) => status(port)));
    const leader = rows.findIndex((row) => row?.role === 'leader');
    const isWhole = rows.every(
      (row) => row !== null && row.term === rows[leader]?.term && row.leaderId === leader,
    );
    return isWhole ? leader : null;
  }
}

async function status(port: number): Promise<ServerStatus | null> {
  const address = { host: '127.0.0.1', port, timeoutMs: STATUS_TIMEOUT_MS };
  try {
    return (await askAdmin(address, { ask: 'status' })) as ServerStatus | null;
  } catch {
    return null;
  }
}
