import { openTls } from '../../common/tls/open-tls.ts';
import type { RedisSurvey } from '../admin/adoption-requests.ts';
import type { LegacyAccessInput } from '../config/input.ts';
import { loginProtocolsOf } from '../config/legacy-access.ts';
import type { Peer } from '../service/access/peer.ts';
import { refusedPart } from '../listeners/admission.ts';
import { excessConnectionsMax } from '../protocols/http/http-listener.ts';
import { LeaderWatch } from '../listeners/leader-watch.ts';
import { LazyListener, type Listener } from '../listeners/listener.ts';
import { memcachedListener } from '../protocols/memcached/memcached-listener.ts';
import { Redirects } from '../listeners/redirects.ts';
import type { RequestListenerOptions } from '../listeners/request-connection.ts';
import { rpcListener } from '../protocols/rpc/rpc-listener.ts';
import { textListener } from '../protocols/text/text-listener.ts';
import { ClientThreads } from '../listeners/threads/client-threads.ts';
import { checkClientThreads, portSharing } from '../listeners/threads/shared-ports.ts';
import { TlsAcceptor } from '../listeners/tls-acceptor.ts';
import type { TlsUsage } from '../listeners/tls-usage.ts';
import { textDialects, type TextDialect } from '../protocols/text/wire/text-dialects.ts';
import { listenerName, type ListenerConfig, type Protocol } from '../config/listeners.ts';
import { httpHostsOf, httpListener } from './http-port.ts';
import { etcdBackend } from './etcd-backend.ts';
import type { ListenerContext } from './listener-context.ts';
import { memcachedFacts } from './memcached-facts.ts';
import { redisCluster } from './redis-cluster.ts';
import type { RedisParts, RedisPorts } from './redis-ports.ts';
import type { RedisSettings } from './redis-settings.ts';
import type { ListenerStatus } from '../status/parts.ts';

/** The context passed to the listener factories. */
interface FactoryContext extends ListenerContext {
  /** Tracks the leader for all listeners of the server. */
  readonly watch: LeaderWatch;
}

type ListenerFactory<P extends Protocol> = (
  listener: Extract<ListenerConfig, { readonly protocol: P }>,
  options: RequestListenerOptions,
  context: FactoryContext,
) => Listener;

/** The listener factory of each protocol. */
const factories: { readonly [P in Protocol]: ListenerFactory<P> } = {
  text: ({ dialect: name }, options, context) => {
    const dialect = textDialects[name];
    return textListener({ ...options, dialect, redirects: redirectsOf(dialect, context), rpc: context.rpc });
  },
  rpc: (_listener, options, { rpc }) => rpcListener(options, rpc),
  memcached: ({ port }, options, context) =>
    memcachedListener({ ...options, facts: memcachedFacts(port, context) }),
  http: (_listener, options, context) => httpListener(options, context),
  etcd: (_listener, options, context) => {
    const hosts = httpHostsOf(context);
    return new LazyListener(async () => {
      const [{ etcdListener }, { GrpcCounts }, { etcdPages }] = await Promise.all([
        import('../protocols/etcd/etcd-listener.ts'),
        import('../protocols/etcd/grpc/grpc-counts.ts'),
        import('./etcd-pages.ts'),
      ]);
      const counts = new GrpcCounts();
      const served = { backend: etcdBackend(context), counts, pages: etcdPages(context, counts), hosts };
      return etcdListener({ ...options, ...served });
    });
  },
  redis: redisListener,
  sentinel: redisListener,
};

function redisListener(
  listener: ListenerConfig,
  options: RequestListenerOptions,
  context: ListenerContext,
): Listener {
  return new LazyListener(async () => {
    const { RedisListener } = await import('../protocols/redis/redis-listener.ts');
    return new RedisListener({ ...options, cluster: redisCluster(listener, context) });
  });
}

/** The TLS port of the `redis.conf` of an adopted server. Its clients do not trust the cluster's CA. */
function legacyRedisPort(
  { port, ...files }: NonNullable<LegacyAccessInput['redisTls']>,
  options: Omit<RequestListenerOptions, 'port'>,
  context: ListenerContext,
): { readonly config: ListenerConfig; readonly listener: Listener } {
  const config = { protocol: 'redis', port } as const;
  const open = async (): Promise<Listener> => {
    const keys = await openTls(files, context.logger);
    const tls = new TlsAcceptor({ ...context, tls: keys, wantsCertificate: files.ca !== undefined });
    const identity = { certificate: null, isLegacyPort: true } as const;
    return redisListener(config, { ...options, port, tls, identity, threads: null }, context);
  };
  return { config, listener: new LazyListener(open) };
}

/**
 * Builds the redirects for a dialect that has them. Each points to the server's port for the same dialect, or
 * else to its ClientPort.
 */
function redirectsOf(dialect: TextDialect, { directory, own, watch }: FactoryContext): Redirects | null {
  const { redirect } = dialect;
  if (redirect === null) return null;
  const linesOf = (): Map<number, string> =>
    new Map(
      directory.withClientPorts.map(({ id, hostname: host, clientPort, listeners }) => {
        const same = listeners.find((listener) => listenerName(listener) === dialect.name);
        return [id, redirect({ id, host, port: same?.port ?? clientPort })];
      }),
    );
  const redirects = new Redirects({ watch, ownId: own.id, lines: linesOf() });
  directory.watch(() => (redirects.lines = linesOf()));
  return redirects;
}

/** All listeners of one server, with shared admission control. */
export class Listeners {
  readonly #acceptor: TlsAcceptor | null;
  readonly #threads: ClientThreads | null;
  #stopped: Promise<unknown> | null = null;
  #redisPorts: RedisPorts | null = null;
  readonly #context: ListenerContext;
  readonly #listeners: { readonly config: ListenerConfig; readonly listener: Listener }[];

  constructor(context: ListenerContext) {
    this.#context = context;
    const { config, clock, logger, admission, replicator, tls } = context;
    const wantsCertificate = config.tls?.clientCertAuth === true;
    // The client ports of an adopted cluster do not follow the mode of its peers. `LegacyClients` decides about plaintext.
    const mode = config.legacyAccess === null ? tls?.mode : 'prefer';
    const acceptor =
      tls &&
      new TlsAcceptor({ tls: tls.withMode(mode ?? tls.mode), clock, logger, admission, wantsCertificate });
    this.#acceptor = acceptor;
    const count = config.clientThreads;
    const sharing = portSharing();
    checkClientThreads(count, sharing);
    const setup = { tls: config.tls && { ...config.tls, mode: mode ?? config.tls.mode }, wantsCertificate };
    const socketsMax = Math.floor(admission.connectionsMax * (1 + refusedPart)) + excessConnectionsMax;
    const threads =
      count === 0 ? null : new ClientThreads({ count, sharing, socketsMax, clock, logger, acceptor, setup });
    this.#threads = threads;
    const watch = new LeaderWatch({
      clock,
      leader: () => replicator.leaderServer(),
      isVain: () => replicator.requests.isRefusing,
    });
    const shared = {
      service: context.service,
      settings: context.service.settings.requests,
      clock,
      logger,
      admission,
      host: context.own.bind,
      tls: acceptor,
      threads,
    };
    const { legacy } = context.service.gate;
    this.#listeners = context.own.listeners.map((config) => {
      const make = factories[config.protocol] as ListenerFactory<Protocol>;
      const [protocol = ''] = loginProtocolsOf(config.protocol);
      const admits =
        context.config.legacyAccess === null
          ? undefined
          : (peer: Peer) => legacy.admitsConnection({ peer, protocol });
      return {
        config,
        listener: make(config, { ...shared, admits, port: config.port }, { ...context, watch }),
      };
    });
    const { redisTls } = config.legacyAccess ?? {};
    if (redisTls !== undefined) this.#listeners.push(legacyRedisPort(redisTls, shared, context));
  }

  /** Resolves once all ports accept connections. Rejects with `INVALID_CONFIG` if a port cannot be bound. */
  async start(): Promise<void> {
    for (const { config, listener } of this.#listeners) {
      await listener.start();
      this.#context.logger.debug({ port: listener.port }, `listening for ${listenerName(config)}`);
    }
    await this.#threads?.share();
  }

  /** Opens the ports of a `redis.conf`. Rejects with `INVALID_CONFIG`. */
  async addRedis(settings: RedisSettings, parts: RedisParts): Promise<void> {
    const ports = await import('./redis-ports.ts');
    if (this.#stopped !== null) return;
    const listener = new ports.RedisPorts(settings, parts, this.#context);
    this.#redisPorts = listener;
    this.#listeners.push({ config: { protocol: 'redis', port: listener.port }, listener });
    await listener.start();
  }

  /** Null until `addRedis`. */
  get redisSurvey(): RedisSurvey | null {
    return this.#redisPorts?.survey ?? null;
  }

  /**
   * Makes the etcd ports of a removed server look closed. A removed etcd member exits, so its clients send a share of
   * their requests to every server that accepts connections, and keep their watches there.
   */
  setRemoved(isRemoved: boolean): void {
    for (const { config, listener } of this.#listeners)
      if (config.protocol === 'etcd') listener.suspend?.(isRemoved);
  }

  /** Stops all listeners. Safe to call more than once. */
  stop(): Promise<unknown> {
    this.#acceptor?.close();
    this.#stopped ??= Promise.all(
      this.#listeners.map(({ listener }) => new Promise<void>((resolve) => listener.stop(resolve))),
    ).then(() => this.#threads?.stop());
    return this.#stopped;
  }

  /** See `RedisPorts.openPorts`. */
  get openRedisPorts(): readonly number[] {
    return this.#redisPorts?.openPorts ?? [];
  }

  /** Null unless the ports accept both TLS and plaintext. */
  get tlsUsage(): TlsUsage | null {
    return this.#acceptor?.usage ?? null;
  }

  /** The status of each listener, in configuration order. The HTTP port of a `redis.conf` stands for the server's local one. */
  status(): ListenerStatus[] {
    return this.#listeners.map(({ config, listener }) => ({
      name: listenerName(config),
      port: config.port,
      connections: listener.connections,
      ...(config.protocol === 'http' && this.#redisPorts?.httpStatus),
    }));
  }
}
