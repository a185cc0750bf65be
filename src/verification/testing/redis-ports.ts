import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { Admission } from '../../server/listeners/admission.ts';
import type { ClientStream } from '../../server/listeners/client-port.ts';
import { SocketPort } from '../../server/listeners/socket-port.ts';
import { startTicks, withMonitor } from '../../server/protocols/redis/redis-setup.ts';
import type {
  PeerProgress,
  PortMode,
  RedisAddress,
  RedisCluster,
} from '../../server/protocols/redis/cluster-view.ts';
import type { RedisSetup } from '../../server/protocols/redis/redis-client.ts';
import { RedisConnection } from '../../server/protocols/redis/redis-connection.ts';
import type { Service } from '../../server/service/service.ts';
import type { SimProcess } from '../sim/process.ts';
import type { SimServer } from '../sim/sim-server.ts';
import { requestSettings } from '../../server/service/effective-settings.ts';

const HOST = '127.0.0.1';

interface PortOptions {
  readonly requestTimeoutMs: number;
  readonly electionTimeoutMs: number;
  readonly hasSentinels: boolean;
}

function progressOf(server: SimServer | undefined): PeerProgress | null {
  const status = server?.isUp === true ? server.open?.replica.status() : undefined;
  return status === undefined
    ? null
    : { hasLeader: status.leaderId !== -1, appliedIndex: status.lastApplied };
}

/** The loopback ports of each server of a test cluster. A port stays open while its server is down, and then drops connections. */
export class RedisPorts {
  readonly #servers: readonly SimServer[];
  readonly #options: PortOptions;
  readonly #modes: readonly PortMode[];
  /** The ports of all servers for the first mode, and then those for the second. */
  readonly #ports: readonly SocketPort[];
  readonly #setups = new WeakMap<Service, Partial<Record<PortMode, RedisSetup>>>();

  constructor(servers: readonly SimServer[], options: PortOptions) {
    this.#servers = servers;
    this.#options = options;
    this.#modes = options.hasSentinels ? ['data', 'sentinel'] : ['combined'];
    const socket = { port: 0, host: HOST, clock: nodeClock, logger: silentLogger, tls: null };
    this.#ports = this.#modes.flatMap(() => servers.map(() => new SocketPort(socket)));
  }

  async open(): Promise<void> {
    for (const mode of this.#modes)
      for (const server of this.#servers)
        await this.#portOf(server.id, mode === 'sentinel')?.open((stream) =>
          this.#accept(server, mode, stream),
        );
  }

  addressOf(id: number, isSentinel = false): RedisAddress {
    return { id, host: HOST, port: this.#portOf(id, isSentinel)?.port ?? 0 };
  }

  /** Resolves once all connections have closed, which they do when their servers stop. */
  async close(): Promise<void> {
    await Promise.all(this.#ports.map((port) => new Promise<void>((resolve) => port.close(resolve))));
  }

  #portOf(id: number, isSentinel: boolean): SocketPort | undefined {
    return this.#ports[isSentinel ? this.#servers.length + id : id];
  }

  #accept(server: SimServer, mode: PortMode, stream: ClientStream): boolean {
    const { process, service } = server;
    if (process === null || service === null) {
      stream.destroy();
      return false;
    }
    const setup = this.#setups.get(service)?.[mode] ?? this.#setUp(server, mode, process, service);
    const connection = new RedisConnection(setup, stream);
    setup.admission.join(connection);
    connection.opened();
    const forget = server.onEnd(() => stream.destroy());
    // The queue keeps events in order across the end of a pause.
    const events: (() => void)[] = [];
    const enter = (event: () => void): void => {
      events.push(event);
      process.enter(() => events.shift()?.());
    };
    const handler = {
      received: (chunk: Buffer) => enter(() => connection.received(chunk)),
      ended: () => enter(() => connection.ended()),
      drained: () => enter(() => connection.drained()),
    };
    stream.serve(handler, () => {
      forget();
      setup.admission.leave(connection);
      enter(() => connection.closed());
    });
    return true;
  }

  #setUp(server: SimServer, mode: PortMode, process: SimProcess, service: Service): RedisSetup {
    const { clock } = process;
    const setup = withMonitor({
      ...{ service, clock, admission: new Admission({ clock }) },
      settings: requestSettings({ requestTimeoutMs: this.#options.requestTimeoutMs }),
      cluster: this.#clusterOf(server, mode, process),
    });
    this.#setups.set(service, { ...this.#setups.get(service), [mode]: setup });
    const ticks = startTicks(setup);
    server.onEnd(() => ticks.cancel());
    return setup;
  }

  #clusterOf(server: SimServer, mode: PortMode, { clock }: SimProcess): RedisCluster {
    const servers = this.#servers;
    return {
      ...{
        version: REDIS_VERSION,
        masterName: 'kvraft',
        mode,
        failureTimeoutMs: this.#options.electionTimeoutMs,
      },
      own: () => this.addressOf(server.id, mode === 'sentinel'),
      servers: () =>
        servers.map(({ id }) => ({
          id,
          data: this.addressOf(id),
          sentinel: mode === 'combined' ? null : this.addressOf(id, true),
        })),
      leader: () => server.open?.replica.leaderServer() ?? null,
      progress: () => ({
        term: server.open?.replica.node.term ?? 0,
        appliedIndex: progressOf(server)?.appliedIndex ?? 0,
      }),
      quorum: () => Math.floor(servers.length / 2) + 1,
      info: () => ({}),
      parameters: {},
      askAll: (request, done) =>
        clock.defer(() => done(servers.flatMap((each) => each.service?.redis.clients.run(request) ?? []))),
      probe: (id, done) => clock.defer(() => done(progressOf(servers[id]))),
    };
  }
}
