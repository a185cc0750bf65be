/** The ports and the Unix socket of a `redis.conf`, and the HTTP port beside them. They have their own addresses and TLS, and follow Redis's rules for access. */
import { chmodSync, lstatSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Logger } from '../../base/logger.ts';
import { RPC_PREAMBLE } from '../../api/rpc/rpc-handshake.ts';
import { isLoopback } from '../../base/loopback.ts';
import { KvraftError, messageOf, misconfigured } from '../../common/errors.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { AccessView } from '../../state/access/access.ts';
import type { RedisSurvey } from '../admin/adoption-requests.ts';
import type { ClientPortOptions } from '../listeners/client-port.ts';
import { DivertedPort } from '../listeners/diverted-port.ts';
import type { Listener } from '../listeners/listener.ts';
import { backlogOf } from '../listeners/socket-port.ts';
import type { Divert } from '../listeners/socket-stream.ts';
import { TlsAcceptor } from '../listeners/tls-acceptor.ts';
import { needsNoPassword } from '../protocols/redis/acl/logins.ts';
import type { Certificates, Fields } from '../protocols/redis/cluster-view.ts';
import { RedisListener } from '../protocols/redis/redis-listener.ts';
import { rpcListener } from '../protocols/rpc/rpc-listener.ts';
import type { Peer } from '../service/access/peer.ts';
import type { ListenerStatus } from '../status/parts.ts';
import { httpListener } from './http-port.ts';
import type { ListenerContext } from './listener-context.ts';
import { redisCluster } from './redis-cluster.ts';
import type { Snapshots } from '../protocols/redis/snapshots.ts';
import { bindName, PROTECTED, WILDCARDS } from './bind-address.ts';
import { PortRules } from './redis-rules.ts';
import type { RedisSettings } from './redis-settings.ts';

const yesNo = (flag: boolean): string => (flag ? 'yes' : 'no');

const parametersOf = ({ bind, port, tcp, tls, socket, isProtected, process }: RedisSettings): Fields => ({
  ...process,
  ...(tcp.keepAliveMs !== undefined && { 'tcp-keepalive': tcp.keepAliveMs / 1_000 }),
  'tcp-backlog': backlogOf(tcp),
  ...{ bind: bind.join(' '), port, unixsocket: socket?.path ?? '' },
  ...{ 'tls-port': tls?.port ?? 0, 'tls-auth-clients': yesNo(tls?.wantsCertificate === true) },
  'protected-mode': yesNo(isProtected),
});

type PortTls = NonNullable<RedisSettings['tls']>;

/** The files in effect, as written. */
const filesOf = ({ files, keys }: PortTls): Certificates['files'] => ({ ...files, ...keys.replacedFiles });

function pathsOf(tls: PortTls): Certificates['files'] {
  const { cert, key, ca } = filesOf(tls);
  const path = (file: string): string => resolve(tls.directory, file);
  return { cert: path(cert), key: path(key), ca: path(ca) };
}

/** As in Redis, the reason for a failure is only in the log, because it says something about the files of the machine. */
const certificatesOf = (tls: PortTls, logger: Logger): Certificates => ({
  get files() {
    return filesOf(tls);
  },
  replace(changes) {
    try {
      tls.keys.replaceFiles(changes, tls.directory);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      logger.warn({}, `CONFIG SET keeps the previous TLS files: ${error.message}`);
      return false;
    }
    logger.info(changes, 'CONFIG SET has loaded the TLS files: new connections use them');
    return true;
  },
});

/** What `kvraft adopt` has to keep of these ports. */
function surveyOf(settings: RedisSettings, access: AccessView): RedisSurvey {
  const { bind, port, tls, socket, acl, isProtected } = settings;
  const isOpen = needsNoPassword(acl, access);
  const names = bind.map(bindName);
  const isWildcard = (name: string): boolean => name in WILDCARDS || Object.values(WILDCARDS).includes(name);
  return {
    addresses: isOpen && isProtected ? ['localhost'] : names.some(isWildcard) ? null : names,
    port,
    tls: tls && {
      port: tls.port,
      ...pathsOf(tls),
      ...(!tls.wantsCertificate && { ca: undefined }),
    },
    socket: socket?.path ?? null,
    isOpen,
  };
}

function nameHttpVariable(error: unknown): never {
  throw misconfigured(`KVRAFT_HTTP_PORT: ${messageOf(error)}`, error);
}

const connectionsOf = (listeners: readonly Listener[]): number =>
  listeners.reduce((sum, { connections }) => sum + connections, 0);

export interface RedisParts {
  readonly snapshots: Snapshots;
  /** Takes the connections of the other servers. */
  readonly adopt: Divert;
}

export class RedisPorts implements Listener {
  readonly port: number;
  readonly #settings: RedisSettings;
  readonly #context: ListenerContext;
  readonly #acceptor: TlsAcceptor | null;
  /** Like Redis's ports together, it accepts plaintext too unless `port` is 0. */
  readonly #httpAcceptor: TlsAcceptor | null;
  readonly #parts: RedisParts;
  readonly #listeners: Listener[] = [];
  readonly #httpListeners: Listener[] = [];

  constructor(settings: RedisSettings, parts: RedisParts, context: ListenerContext) {
    const { port, tls } = settings;
    this.port = port || (tls?.port ?? 0);
    this.#settings = settings;
    this.#context = context;
    this.#parts = parts;
    const acceptorFor = (mode: TlsMode): TlsAcceptor | null =>
      tls &&
      new TlsAcceptor({ ...context, tls: tls.keys.withMode(mode), wantsCertificate: tls.wantsCertificate });
    this.#acceptor = acceptorFor('require');
    this.#httpAcceptor = acceptorFor(port === 0 ? 'require' : 'prefer');
  }

  get connections(): number {
    return connectionsOf(this.#listeners);
  }

  /** Null without an HTTP port. */
  get httpStatus(): ListenerStatus | null {
    const { httpPort: port } = this.#settings;
    return port === 0 ? null : { name: 'http', port, connections: connectionsOf(this.#httpListeners) };
  }

  get survey(): RedisSurvey {
    return surveyOf(this.#settings, this.#context.service.gate.access);
  }

  /** The ports at which other machines need neither a password nor a certificate. */
  get openPorts(): number[] {
    const { bind, port, httpPort, tls, acl, isProtected } = this.#settings;
    if (isProtected || bind.every((address) => isLoopback(bindName(address)))) return [];
    if (!needsNoPassword(acl, this.#context.service.gate.access)) return [];
    const open = [port, tls?.wantsCertificate === false ? tls.port : 0].filter((each) => each !== 0);
    return httpPort !== 0 && (open.length > 0 || tls === null) ? [...open, httpPort] : open;
  }

  async start(): Promise<void> {
    const { bind, port, httpPort, tls, socket } = this.#settings;
    for (const address of bind) {
      if (port !== 0) await this.#bind(address, port, (at) => this.#openRedis(at, null));
      if (tls !== null) await this.#bind(address, tls.port, (at) => this.#openRedis(at, this.#acceptor));
      if (httpPort !== 0)
        await this.#bind(address, httpPort, (at) => this.#openHttp(at)).catch(nameHttpVariable);
    }
    if (socket !== null) await this.#openSocket(socket.path, socket.mode);
    if (this.#listeners.length === 0)
      throw new KvraftError(
        'INVALID_CONFIG',
        'there is nothing to listen on: check bind, port, tls-port and unixsocket',
      );
  }

  stop(done: () => void): void {
    this.#acceptor?.close();
    this.#httpAcceptor?.close();
    const stops = [...this.#listeners, ...this.#httpListeners].map(
      (listener) => new Promise<void>((stopped) => listener.stop(stopped)),
    );
    const { isDraining, connected } = this.#context.service.redis.clients;
    // Only the client that has sent SHUTDOWN is left, and it waits for the end of the process.
    void Promise.all(isDraining && connected.size > 0 ? [] : stops).then(done);
  }

  /** Opens a port at an address of the directive `bind`. */
  async #bind(
    address: string,
    port: number,
    open: (options: ClientPortOptions) => Promise<void>,
  ): Promise<void> {
    const name = bindName(address);
    try {
      await open({ host: WILDCARDS[name] ?? name, port, ipv6Only: name.includes(':') });
    } catch (error) {
      const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
      if (code !== 'EAFNOSUPPORT' && !(code === 'EADDRNOTAVAIL' && name !== address)) throw error;
      this.#context.logger.debug({}, `skipping the address ${name}: ${messageOf(error)}`);
    }
  }

  async #openSocket(path: string, mode: number): Promise<void> {
    if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true) rmSync(path);
    const opened = this.#openRedis({ host: null, port: this.port, path }, null);
    // The socket already exists, and has not yet accepted a client.
    if (mode !== 0 && lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true) chmodSync(path, mode);
    await opened;
  }

  /** In Redis, a certificate does not replace a password. */
  #optionsAt(address: ClientPortOptions, tls: TlsAcceptor | null) {
    const { service, clock, logger, admission } = this.#context;
    const shared = { service, clock, logger, admission, settings: service.settings.requests };
    const redisRules = new PortRules(this.#settings, this.#parts.snapshots, this.#context, tls !== null);
    return { ...address, ...this.#settings.tcp, ...shared, tls, identity: { certificate: null, redisRules } };
  }

  async #add(listener: Listener, list = this.#listeners): Promise<void> {
    await listener.start();
    list.push(listener);
  }

  #openHttp(address: ClientPortOptions): Promise<void> {
    const options = this.#optionsAt(address, this.#httpAcceptor);
    const whyNotReady = (): string =>
      options.identity.redisRules.whyUnavailable || this.#context.whyNotReady();
    return this.#add(httpListener(options, { ...this.#context, whyNotReady }), this.#httpListeners);
  }

  /** The first bytes of a connection show whether it is from a client of Redis or of RPC, or from another server. */
  async #openRedis(address: ClientPortOptions, tls: TlsAcceptor | null): Promise<void> {
    const { acl, replication, tls: ownTls } = this.#settings;
    const { snapshots, adopt } = this.#parts;
    const { clock, logger, rpc } = this.#context;
    const options = this.#optionsAt(address, tls);
    const source = new DivertedPort(address.port, clock);
    const divert: Divert = (socket, first) => {
      if (!first.subarray(0, RPC_PREAMBLE.length).equals(RPC_PREAMBLE)) return adopt(socket, first);
      source.take(socket, first);
      return true;
    };
    const cluster = {
      ...redisCluster(
        { protocol: 'redis', port: address.port },
        this.#context,
        this.#settings.replacedClusters,
      ),
      acl,
    };
    const screen = (peer: Peer): Buffer | null =>
      options.identity.redisRules.protectedModeRefusal(peer.address) === null ? null : PROTECTED;
    const listener = new RedisListener({
      ...options,
      divert,
      cluster: {
        ...cluster,
        snapshots,
        replication,
        ...(ownTls && { certificates: certificatesOf(ownTls, logger) }),
        parameters: {
          ...cluster.parameters,
          ...parametersOf(this.#settings),
          ...snapshots.parameters,
          ...replication.parameters,
        },
      },
      identity: { certificate: null },
      ...(address.path === undefined && { screen }),
    });
    await this.#add(listener);
    await this.#add(rpcListener({ ...options, source }, rpc));
  }
}
