import type { Clock } from '../base/clock.ts';
import type { Address, ClusterKeys } from '../net/tcp-sockets.ts';
import type { Peers } from '../net/tcp-transport.ts';
import type { AddressBook } from '../replica/members/address-book.ts';
import { monitorAddress, serverAddress } from './addresses.ts';
import type { ClusterConfig } from './config.ts';
import { monitorNode } from './config-monitors.ts';
import { placeOf, serverAt, type NamedServer } from './configured-address.ts';
import type { KnownAddress } from './status.ts';

export interface DirectoryOptions {
  readonly config: ClusterConfig;
  readonly keys: ClusterKeys;
  readonly clock: Pick<Clock, 'defer'>;
  /** Null under the engine primary-backup: there the configuration holds. */
  readonly places: AddressBook | null;
}

/** Where all servers are, for everything in a server that has to know it. Servers may come, go and move at any time. */
export class Directory {
  readonly #options: DirectoryOptions;
  #servers: readonly NamedServer[];
  #isOutdated = false;
  readonly #watchers: (() => void)[] = [];

  constructor(options: DirectoryOptions) {
    this.#options = options;
    this.#servers = this.#read();
    const { places, clock } = options;
    if (places === null) return;
    places.onChange = () => {
      if (this.#isOutdated) return;
      this.#isOutdated = true;
      // Changes come one by one, some of them while a connection is being judged.
      clock.defer(() => {
        this.#isOutdated = false;
        this.#servers = this.#read();
        for (const watcher of this.#watchers) watcher();
      });
    };
  }

  /** Where clients and the command line find them, by their ids. */
  get servers(): readonly NamedServer[] {
    return this.#servers;
  }

  /** Everywhere where servers look for one another and for the monitors. */
  get peers(): Peers {
    const { config, keys, places } = this.#options;
    return peersOf(config, keys, places?.addresses);
  }

  /** The same for people, with what is to come. */
  get places(): KnownAddress[] {
    const { places } = this.#options;
    if (places?.isReplicated === true) return [...places.entries].map(([id, entry]) => ({ id, ...entry }));
    return this.#servers.map((server) => ({ id: server.id, at: placeOf(server) }));
  }

  /** The LogPort of a server. */
  addressOf(server: number | null): Address | undefined {
    const named = this.#servers.find(({ id }) => id === server);
    return named && serverAddress(named, this.#options.keys);
  }

  /** Where the configuration of this server says something else than the cluster, for people. */
  get differences(): string[] {
    const { config, places } = this.#options;
    if (places?.isReplicated !== true) return [];
    return config.servers.flatMap((configured) => {
      const server = this.#servers.find(({ id }) => id === configured.id);
      if (server === undefined) return [];
      const [known, said] = [server, configured].map(textOf);
      return known === said
        ? []
        : [`config.json has server ${server.id} at ${said}, but it is at ${known}, which holds`];
    });
  }

  /** Calls back after every change. */
  watch(watcher: () => void): void {
    this.#watchers.push(watcher);
  }

  #read(): readonly NamedServer[] {
    const { config, places } = this.#options;
    return places === null ? config.servers : [...places.servers].map(([id, place]) => serverAt(id, place));
  }
}

/** `places` are those of the replicated state; without them, those of the configuration. */
export function peersOf(
  config: ClusterConfig,
  keys: ClusterKeys,
  places: AddressBook['addresses'] = new Map(config.servers.map((server) => [server.id, [placeOf(server)]])),
): Peers {
  const peers = new Map<number, readonly Address[]>();
  for (const [server, all] of places)
    peers.set(
      server,
      all.map(({ host, logPort }) => serverAddress({ hostname: host, logPort }, keys)),
    );
  for (const monitor of config.monitors) peers.set(monitorNode(monitor.id), [monitorAddress(monitor, keys)]);
  return peers;
}

const textOf = (server: NamedServer): string => {
  const { host, logPort, clients } = placeOf(server);
  return `${host} (LogPort ${logPort}, ${clients.join(' ')})`;
};
