import { isDeepStrictEqual } from 'node:util';
import type { RpcServerAddress } from '../../api/rpc/rpc-handshake.ts';
import type { Clock } from '../../base/clock.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { Address, ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { Peers } from '../../replication/net/tcp-transport.ts';
import type { AddressBook } from '../../replication/replica/members/address-book.ts';
import { monitorAddress, serverAddress } from '../config/addresses.ts';
import type { ClusterConfig } from '../config/config.ts';
import { rpcAddress } from '../config/listeners.ts';
import { monitorNode } from '../config/monitors.ts';
import { endpointsOf, hasOnlyRedisPort, serverAt, type NamedServer } from '../config/configured-address.ts';
import type { KnownAddress } from '../status/member-status.ts';

export interface ServerAt extends ServerEndpoints {
  readonly id: number;
}

export interface DirectoryOptions {
  readonly config: ClusterConfig;
  readonly keys: ClusterKeys;
  readonly clock: Pick<Clock, 'defer'>;
  /** Null under the primary-backup engine, which takes all addresses from the configuration. */
  readonly addressBook: AddressBook | null;
}

/**
 * The current addresses of all servers, shared by all components of a server. Servers can be added, removed
 * or moved at any time.
 */
export class Directory {
  readonly #options: DirectoryOptions;
  #servers: readonly NamedServer[];
  #suggested: readonly ServerAt[] = [];
  #isOutdated = false;
  readonly #watchers: (() => void)[] = [];

  constructor(options: DirectoryOptions) {
    this.#options = options;
    this.#servers = this.#read();
    const { addressBook, clock } = options;
    if (addressBook === null) return;
    addressBook.onChange = () => {
      if (this.#isOutdated) return;
      this.#isOutdated = true;
      // Defer the update: changes arrive one at a time, some in the middle of a connection's handshake check.
      clock.defer(() => {
        this.#isOutdated = false;
        this.#servers = this.#read();
        for (const watcher of this.#watchers) watcher();
      });
    };
  }

  /** The servers with the addresses that clients and the command line use. */
  get servers(): readonly NamedServer[] {
    return this.#servers;
  }

  /** The servers that have a ClientPort. Of those that announce only a Redis port, the configuration can have it. */
  get withClientPorts(): readonly NamedServer[] {
    const { servers } = this.#options.config;
    return this.#servers
      .map((server) => (hasOnlyRedisPort(server) && servers.find(({ id }) => id === server.id)) || server)
      .filter((server) => !hasOnlyRedisPort(server));
  }

  /** Where a client of this server's own ports reaches the servers. A Redis port with TLS would need other files than that client has. */
  get rpcAddresses(): RpcServerAddress[] {
    const direct = this.withClientPorts;
    const { replicationTls, tls } = this.#options.keys;
    const isPlain = (replicationTls ?? tls ?? null) === null;
    const others = isPlain ? this.#servers.filter(({ id }) => direct.every((each) => each.id !== id)) : [];
    return [...direct, ...others].map(rpcAddress);
  }

  /** All candidate addresses of the other servers and the monitors, for the transport. */
  get peers(): Peers {
    const { config, keys, addressBook } = this.#options;
    const addresses = addressBook?.addresses;
    for (const { id, ...endpoints } of this.#suggested) {
      const known = addresses?.get(id) ?? [];
      if (!known.some(({ host, logPort }) => host === endpoints.host && logPort === endpoints.logPort))
        addresses?.set(id, [...known, endpoints]);
    }
    // A former member can have had this server's address.
    const own = addressBook?.assignsVotes === true ? addressBook.own : undefined;
    const isOwn = ({ host, logPort }: ServerEndpoints): boolean =>
      host === own?.host && logPort === own.logPort;
    for (const [id, all] of addresses ?? [])
      addresses?.set(
        id,
        all.filter((each) => !isOwn(each)),
      );
    return peersOf(config, keys, addresses);
  }

  /** Every address at which a server is known to be, or has been. */
  get candidates(): ServerAt[] {
    return [...(this.#options.addressBook?.addresses ?? [])].flatMap(([id, all]) =>
      all.map(({ host, logPort, clients }) => ({ id, host, logPort, clients })),
    );
  }

  /** Replaces the further addresses that `peers` has. */
  suggest(addresses: readonly ServerAt[]): void {
    if (isDeepStrictEqual(addresses, this.#suggested)) return;
    this.#suggested = addresses;
    this.#options.addressBook?.onChange();
  }

  /** The addresses of all servers for status output, including pending additions and moves. */
  get addresses(): KnownAddress[] {
    const { addressBook } = this.#options;
    if (addressBook?.isReplicated === true)
      return [...addressBook.entries].map(([id, entry]) => ({ id, ...entry }));
    return this.#servers.map((server) => ({ id: server.id, at: endpointsOf(server) }));
  }

  /** Whether the addresses come from the replicated state instead of the configuration. */
  get isReplicated(): boolean {
    return this.#options.addressBook?.isReplicated === true;
  }

  /** See `AddressBook`. */
  get assignsVotes(): boolean {
    return this.#options.addressBook?.assignsVotes === true;
  }

  /** See `AddressBook`. */
  get replicasMin(): number {
    return this.#options.addressBook?.replicasMin ?? 0;
  }

  /** The LogPort of a server. */
  addressOf(server: number | null): Address | undefined {
    const named = this.#servers.find(({ id }) => id === server);
    return named && serverAddress(named, this.#options.keys);
  }

  /** Empty under Raft. */
  get monitors(): { readonly id: number; readonly address: Address }[] {
    const { config, keys } = this.#options;
    return config.monitors.map((monitor) => ({ id: monitor.id, address: monitorAddress(monitor, keys) }));
  }

  /** One message for each server whose configured address differs from the address that the cluster has recorded. */
  get differences(): string[] {
    const { config, addressBook } = this.#options;
    if (addressBook?.isReplicated !== true) return [];
    return config.servers.flatMap((configured) => {
      const server = this.#servers.find(({ id }) => id === configured.id);
      if (server === undefined || hasOnlyRedisPort(server)) return [];
      const [known, configuredText] = [server, configured].map(textOf);
      return known === configuredText
        ? []
        : [
            `config.json has server ${server.id} at ${configuredText}, but the cluster uses its recorded address ${known}`,
          ];
    });
  }

  /** Registers a callback that runs after every change of the addresses. */
  watch(watcher: () => void): void {
    this.#watchers.push(watcher);
  }

  #read(): readonly NamedServer[] {
    const { config, addressBook } = this.#options;
    return addressBook === null
      ? config.servers
      : [...addressBook.servers].map(([id, endpoints]) => serverAt(id, endpoints));
  }
}

/** The transport's peers. `addresses` comes from the replicated state, and defaults to the configuration. */
export function peersOf(
  config: ClusterConfig,
  keys: ClusterKeys,
  addresses: AddressBook['addresses'] = new Map(
    config.servers.map((server) => [server.id, [endpointsOf(server)]]),
  ),
): Peers {
  const peers = new Map<number, readonly Address[]>();
  for (const [server, all] of addresses)
    peers.set(
      server,
      all.map(({ host, logPort }) => serverAddress({ hostname: host, logPort }, keys)),
    );
  for (const monitor of config.monitors) peers.set(monitorNode(monitor.id), [monitorAddress(monitor, keys)]);
  return peers;
}

const textOf = (server: NamedServer): string => {
  const { host, logPort, clients } = endpointsOf(server);
  return `${host} (LogPort ${logPort}, ${clients.join(' ')})`;
};
