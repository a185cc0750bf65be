/** The `Platform` of a simulated process. The server on it is the production one, except for its sockets and the backend of its store. */
import type { Socket } from 'node:net';
import { createPrng } from '#dist/base/prng.js';
import { packFrame } from '#dist/common/frame.js';
import type { Volume } from '#dist/operations/redis-server/volume.js';
import type { ClusterSecret } from '#dist/replication/net/cluster-secret.js';
import { MAGIC } from '#dist/replication/net/handshake.js';
import type { Address, ClusterKeys } from '#dist/replication/net/tcp-sockets.js';
import { defaultReplicaOptions, type ReplicaOptions } from '#dist/replication/replica/options.js';
import type { Vfs } from '#dist/storage/wal/vfs.js';
import { parseConfig, type ClusterConfig } from '#dist/server/config/config.js';
import { runningServers } from '#dist/server/integrity/uncaught.js';
import type { Divert } from '#dist/server/listeners/socket-stream.js';
import type { ListenerContext } from '#dist/server/ports/listener-context.js';
import type { RedisParts } from '#dist/server/ports/redis-ports.js';
import type { RedisSettings } from '#dist/server/ports/redis-settings.js';
import type { Replication } from '#dist/server/protocols/redis/replication.js';
import type { ClientPorts, Platform } from '#dist/server/runtime/platform.js';
import { openSecret } from '#dist/server/security/cluster-secret.js';
import type { ServerParts } from '#dist/server/status/parts.js';
import type { SimProcess } from '#dist/verification/sim/process.js';
import { openSimStore } from '#dist/verification/sim/store/backend.js';
import { AddressTransport, unreachable, type Machine, type Network, type Port } from './network.ts';

// A server loads these on demand, which must not take a turn of the real event loop.
await import('#dist/server/ports/redis-settings.js');
await import('#dist/server/recovery/stopped-member.js');

/** The longest time from the admission of a command to its proposal. A stop waits for it. */
export const QUEUE_MS_MAX = 20;
export const LOG_PORT = 2;
/** Few ticks, and a log that is soon compacted. */
export const OPTIONS: ReplicaOptions = {
  ...defaultReplicaOptions,
  ...{ tickMs: 200, heartbeatIntervalMs: 200, electionTimeoutMs: 800, logBytesMax: 4_000 },
};

const HELLO = packFrame([MAGIC]);

const configs = new Map<number, ClusterConfig>();

export function configOf({ volume, member: { serverId } }: Volume): ClusterConfig {
  const parse = (): ClusterConfig => {
    const servers = [{ Id: serverId, Hostname: 'localhost', ClientPort: 1, LogPort: LOG_PORT }];
    const config = parseConfig(JSON.stringify({ path: volume, servers }), 'config.json');
    return { ...config, replica: OPTIONS, segmentBytes: 16_384 };
  };
  return configs.get(serverId) ?? configs.set(serverId, parse()).get(serverId)!;
}

export const secretOf = (text: string): ClusterSecret | null =>
  openSecret({ file: null, text, source: 'the simulation', isRequired: true });

/** What a server has from its process. */
export interface Host {
  readonly machine: Machine;
  readonly process: SimProcess;
  readonly network: Network;
  readonly vfs: Vfs;
  readonly secret: () => ClusterSecret | null;
  readonly onServer: (server: Server) => void;
  /** The server is about to close its state. */
  readonly onClosing: () => void;
  /** The server is about to answer another one at its Redis port. */
  readonly onContact: (request: string) => void;
}

export function platformOf(host: Host): Platform & { readonly keys: () => ClusterKeys } {
  const { process, network, vfs } = host;
  const { clock } = process;
  let transport: AddressTransport;
  const ask = async (address: Address, request: unknown, timeoutMs: number): Promise<unknown> => {
    if (address.host === 'localhost') return transport.answer(request);
    const port = await network.connect(host, address.host, timeoutMs);
    return network.request(host, port, timeoutMs, async () => {
      const peer = port.peerPort(address.secret);
      if (peer === null) throw unreachable('it has another secret, or is no member');
      return peer.answer(request);
    });
  };
  const keys = (): ClusterKeys => ({ tls: null, secret: host.secret(), network: ask });
  return {
    ...{ clock, vfs, keys },
    newPrng: () => createPrng(network.prng.uint32()),
    openStore: (directory, options) => openSimStore(directory, { ...options, vfs, checkpointBytes: 4_000 }),
    freeIn: () => Infinity,
    bytesIn: () => 0,
    removeLarge: async (path) => vfs.removeAll(path),
    holdDescriptors: () => ({ check: () => undefined, release: () => undefined }),
    async lock(directory) {
      vfs.makeDirectory(directory);
      return { release: () => undefined };
    },
    verifyStore: async () => undefined,
    openKeys: async () => keys(),
    newTransport: (options) => (transport = new AddressTransport(network, host, options)),
    newPorts: (context) => new Server(host, context, transport),
  };
}

/** An open server, as its Redis port shows it. */
export class Server implements ClientPorts, Port {
  readonly machine: Machine;
  readonly process: SimProcess;
  readonly transport: AddressTransport;
  readonly context: ListenerContext;
  readonly redisSurvey = null;
  readonly tlsUsage = null;
  readonly openRedisPorts = [];
  /** Null unless the Redis port is open. */
  replication: Replication | null = null;
  isStopped = false;
  readonly #host: Host;
  #adopt: Divert | null = null;

  constructor(host: Host, context: ListenerContext, transport: AddressTransport) {
    this.#host = host;
    this.machine = host.machine;
    this.process = host.process;
    this.context = context;
    this.transport = transport;
  }

  get parts(): ServerParts {
    return this.context.measured();
  }

  get isOpen(): boolean {
    return this.replication !== null && this.process.alive;
  }

  get hasLeader(): boolean {
    return this.parts.replica.leaderServer() !== null;
  }

  get clusterId(): string {
    return this.parts.replica.engine.clusterId;
  }

  /** The clusters that recoveries have replaced with this one, the latest last. */
  get formerClusterIds(): readonly string[] {
    return this.parts.replica.formerClusterIds;
  }

  get serverId(): number {
    return this.context.own.id;
  }

  /** The number that `min-replicas-to-write` is compared with. */
  get goodReplicas(): number {
    if (this.parts.replica.engine.status().voters.length === 1) return 0;
    return this.context.directory.servers.filter(({ id }) => this.transport.connected(id)).length;
  }

  /** The other servers that a command in this container reaches. */
  get others(): Server[] {
    const { network } = this.#host;
    const ports = this.context.directory.candidates.map(({ host }) => network.dial(this.machine, host));
    const servers = ports.filter((port) => port instanceof Server && port !== this) as Server[];
    return [...new Set(servers)].filter((each) => each.peerPort(this.transport.secret) !== null);
  }

  peerPort(secret: Address['secret']): AddressTransport | null {
    let isAdopted = true;
    const socket = { remoteAddress: '', destroy: () => void (isAdopted = false) };
    this.#adopt?.(socket as unknown as Socket, HELLO);
    return isAdopted && this.transport.accepts(secret) ? this.transport : null;
  }

  answer(request: string): Promise<string> {
    this.#host.onContact(request);
    return this.replication!.answer(request, { localHost: this.machine.ip ?? '', isEncrypted: false });
  }

  async start(): Promise<void> {
    // A killed server would stay there.
    runningServers.delete(this.parts.replica.damage);
    this.#host.onServer(this);
  }

  async addRedis({ replication }: RedisSettings, { adopt }: RedisParts): Promise<void> {
    this.replication = replication;
    this.#adopt = adopt;
  }

  async stop(): Promise<void> {
    this.replication = null;
    await new Promise<void>((resolve) => this.process.after(QUEUE_MS_MAX, resolve));
    if (!this.isStopped) this.#host.onClosing();
    this.isStopped = true;
  }

  setRemoved(): void {}

  status(): [] {
    return [];
  }
}
