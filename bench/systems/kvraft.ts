import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '#dist/client/index.js';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import { askLeader } from '#dist/server/peers/admin-client.js';
import type { MonitorStatus } from '#dist/server/status/member-status.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { singleServerThreads, type LoadJob, type LoadResult, type SystemName } from '../load/job.ts';
import { loadUser } from '../wires/line-protocols.ts';
import { keyText } from '../wires/wire.ts';
import { networkOf, type Network } from './network.ts';
import { freePorts } from '#test/support/ports.js';
import { environmentWith, ServerProcess } from './server-process.ts';
import { System, type SystemSetup } from './system.ts';

export const THIS_CHECKOUT = join(import.meta.dirname, '..', '..', '..');
/** The optional package with BullMQ. */
export const PLATFORMS = join(THIS_CHECKOUT, 'test', 'third-party', 'platforms');
const SERVERS = 3;
const MONITORS = 3;
const STATUS_TIMEOUT_MS = 2_000;

/** Time for an election after a pause, in which the servers' timeouts have expired. */
const AWAKE_MS = 250;

/** The systems that access kvraft through another protocol, and the setting for the port of each. */
export const protocolPorts = { 'kvraft-etcd': 'EtcdPort', 'kvraft-redis': 'RedisPort' } as const;
export type ProtocolName = keyof typeof protocolPorts;
export const isProtocolName = (name: SystemName): name is ProtocolName => name in protocolPorts;

/** Whether a system uses the keys of `kvraft`. Redis keys have their database's prefix, so they are separate. */
export const sharesKeys = (name: SystemName): boolean => name === 'kvraft-etcd';

/** The protocol of a system's load, if it is not the text protocol. */
function protocolsOf(name: SystemName): ProtocolName[] {
  if (name === 'kvraft-backup') return ['kvraft-etcd'];
  if (name === 'kvraft-leases') return ['kvraft-redis'];
  return isProtocolName(name) ? [name] : [];
}

export type PortSetting = `${'Client' | 'Log' | 'Etcd' | 'Redis' | 'Memcached' | 'Http'}Port`;

const ask = (port: number, message: unknown): Promise<unknown> =>
  askAdmin({ host: '127.0.0.1', port, timeoutMs: STATUS_TIMEOUT_MS }, message);

interface Build {
  /**
   * `kvraft-users` requires authentication, `kvraft-leases` sets `leaseReads`, `kvraft-backup` runs the
   * primary/backup engine, and `alone-…` is a single server.
   */
  readonly name?: SystemName;
  /** Further protocols that the servers offer. */
  readonly protocols?: readonly ProtocolName[];
  /** Further ports, for which no system has a name. */
  readonly morePorts?: readonly PortSetting[];
}

/** Three servers of a checkout with the default configuration, unless the name selects a variant. */
export class Kvraft extends System {
  readonly name: SystemName;
  readonly servers: readonly ServerProcess[];
  readonly ports: readonly number[];
  /** The checkout's `kvraft` command. */
  readonly command: string;
  /** The path of the configuration file. */
  readonly config: string;
  readonly #portsBySetting: ReadonlyMap<PortSetting, readonly number[]>;
  readonly #monitors: readonly ServerProcess[];
  readonly #monitorPorts: readonly number[];
  #leaderBeforePause: number | null = null;

  private constructor(
    setup: SystemSetup,
    ports: ReadonlyMap<PortSetting, readonly number[]>,
    monitorPorts: readonly number[],
    network: Network,
    name: SystemName,
  ) {
    super(setup, network.relays);
    const { folder, historyBytes: historyBytesMax, checkout = THIS_CHECKOUT, node } = setup;
    mkdirSync(folder, { recursive: true });
    this.name = name;
    this.#portsBySetting = ports;
    this.#monitorPorts = monitorPorts;
    const [protocol] = protocolsOf(name);
    this.ports = this.portsOf(protocol ? protocolPorts[protocol] : 'ClientPort');
    this.command = join(checkout, 'bin', 'kvraft.js');
    this.config = join(folder, 'config.json');
    const servers = this.ports.map((_, Id) => ({
      ...{ Id, Hostname: '127.0.0.1' },
      ...Object.fromEntries([...ports].map(([setting, list]) => [setting, list[Id]])),
    }));
    const clientThreads = (singleServerThreads as Partial<Record<string, number>>)[name];
    const monitors = monitorPorts.map((Port, Id) => ({ Id, Hostname: '127.0.0.1', Port }));
    const engine = monitors.length > 0 && { engine: 'primary-backup', monitors };
    const leases = name === 'kvraft-leases' && { leaseReads: true };
    const settings = { path: 'data', clientThreads, historyBytesMax, ...leases, ...engine };
    writeFileSync(this.config, JSON.stringify({ ...settings, servers }));
    // A server listens on its own port, and reaches the others through their relays.
    const configOf = (id: number): string => {
      if (network.relays.length === 0) return this.config;
      const file = join(folder, `config-${id}.json`);
      const routed = servers.map((each) =>
        each.Id === id ? each : { ...each, LogPort: network.ports[each.Id] },
      );
      writeFileSync(file, JSON.stringify({ ...settings, servers: routed }));
      return file;
    };
    const env = environmentWith(node);
    const processOf = (role: string, id: number, log: string): ServerProcess =>
      new ServerProcess(this.command, [role, String(id), '--config', configOf(id)], join(folder, log), env);
    this.servers = servers.map(({ Id }) => processOf('server', Id, `log-${Id}`));
    this.#monitors = monitors.map(({ Id }) => processOf('monitor', Id, `log-monitor-${Id}`));
  }

  static async create(
    setup: SystemSetup,
    { name = 'kvraft', protocols = protocolsOf(name), morePorts = [] }: Build = {},
  ): Promise<Kvraft> {
    const count = name in singleServerThreads ? 1 : (setup.servers ?? SERVERS);
    const settings = [
      'ClientPort',
      'LogPort',
      ...protocols.map((protocol) => protocolPorts[protocol]),
      ...morePorts,
    ] as const;
    const free = await freePorts(count * (settings.length + 1) + (name === 'kvraft-backup' ? MONITORS : 0));
    const ports = new Map(settings.map((setting) => [setting, free.splice(0, count)]));
    const spare = free.splice(0, count);
    const network = networkOf(ports.get('LogPort') ?? [], spare, setup.folder, setup.conditions?.roundTripMs);
    return new Kvraft(setup, ports, free, network, name);
  }

  override get processes(): readonly ServerProcess[] {
    return [...super.processes, ...this.#monitors];
  }

  portsOf(setting: PortSetting): readonly number[] {
    return this.#portsBySetting.get(setting) ?? [];
  }

  /** How the typed client connects. */
  get clientOptions(): { servers: string[]; user?: string; password?: string } {
    const servers = this.portsOf('ClientPort').map((port) => `127.0.0.1:${port}`);
    return { servers, ...(this.name === 'kvraft-users' && loadUser) };
  }

  override async start(): Promise<void> {
    await super.start();
    if (this.name !== 'kvraft-users') return;
    const { servers } = this.clientOptions;
    const admin = { user: 'admin', password: 'a-word-for-the-administrator' };
    await using founder = await connect({ servers });
    await founder.access.setRole('load', { read: ['config/'], write: [keyText(0).slice(0, 1)] });
    await founder.access.setUser(loadUser.user, { password: loadUser.password, roles: ['load'] });
    await founder.access.setUser(admin.user, { password: admin.password, roles: ['admin'] });
    await using administrator = await connect({ servers, ...admin });
    await administrator.access.enable();
  }

  override async pause(): Promise<void> {
    this.#leaderBeforePause = await this.findLeader();
    await super.pause();
  }

  /** Restores the leader, because V8 has optimized the leader's code only on that server. */
  override async resume(): Promise<void> {
    await super.resume();
    await sleep(AWAKE_MS);
    const server = this.#leaderBeforePause;
    const leader = await this.leader();
    if (server === null || server === leader) return;
    const asks = this.servers.map((_, id) => (message: unknown) => this.#ask(id, message));
    await askLeader({ kind: 'transfer', server }, asks);
  }

  /** Returns null if the server does not respond. */
  async status(id: number): Promise<ServerStatus | null> {
    return (await this.#ask(id, { ask: 'status' }).catch(() => null)) as ServerStatus | null;
  }

  #ask(id: number, message: unknown): Promise<unknown> {
    return ask(this.portsOf('LogPort')[id] ?? 0, message);
  }

  /** The monitors replace a primary only once they know that its backup is in sync. */
  async #canFailOver(): Promise<boolean> {
    const rows = await Promise.all(
      this.#monitorPorts.map((port) => ask(port, { ask: 'status' }).catch(() => null)),
    );
    return rows.every((row) => (row as MonitorStatus | null)?.inSync === true);
  }

  async findLeader(): Promise<number | null> {
    const rows = await Promise.all(this.servers.map((_, id) => this.status(id)));
    const leader = rows.findIndex((row) => row?.role === 'leader' || row?.role === 'primary');
    const isWhole = rows.every(
      (row) => row !== null && row.term === rows[leader]?.term && row.leaderId === leader,
    );
    return isWhole && (await this.#canFailOver()) ? leader : null;
  }
}

/** The servers of a running `Kvraft`, accessed through another protocol. They share its full history. */
export class KvraftProtocol extends System {
  readonly name: ProtocolName;
  readonly servers: readonly ServerProcess[];
  readonly ports: readonly number[];
  readonly #owner: Kvraft;

  constructor(name: ProtocolName, owner: Kvraft) {
    super({ folder: owner.folder, keysMax: owner.keysMax });
    this.name = name;
    this.#owner = owner;
    this.servers = owner.servers;
    this.ports = owner.portsOf(protocolPorts[name]);
  }

  findLeader(): Promise<number | null> {
    return this.#owner.findLeader();
  }

  override run(job: LoadJob): Promise<LoadResult> {
    return sharesKeys(this.name) ? this.#owner.run(job, this.name) : super.run(job);
  }

  override start(): Promise<void> {
    return this.resume();
  }

  override pause(): Promise<void> {
    return this.#owner.pause();
  }

  override resume(): Promise<void> {
    return this.#owner.resume();
  }
}
