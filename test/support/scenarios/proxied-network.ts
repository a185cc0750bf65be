import { createPrng, type Prng } from '#dist/base/prng.js';
import type { ProcessCluster } from '../processes.ts';
import { RELIABLE, Proxy, type Faults } from '../proxy.ts';

/** The network of a process cluster: one proxy for each ordered pair of servers, and one for each server's clients. */
export class ProxiedNetwork {
  readonly #links: ReadonlyMap<string, Proxy>;
  readonly #clients: ReadonlyMap<number, Proxy>;
  readonly #ids: readonly number[];

  private constructor(
    ids: readonly number[],
    links: ReadonlyMap<string, Proxy>,
    clients: ReadonlyMap<number, Proxy>,
  ) {
    this.#ids = ids;
    this.#links = links;
    this.#clients = clients;
  }

  /** Sets up the proxies. Call it before the servers start. */
  static async between(cluster: ProcessCluster, prng: Prng): Promise<ProxiedNetwork> {
    const fork = (): Prng => createPrng(prng.uint32());
    const links = new Map<string, Proxy>();
    const clients = new Map<number, Proxy>();
    for (const { Id: to, LogPort, ClientPort } of cluster.servers) {
      clients.set(to, await Proxy.open(ClientPort, fork()));
      for (const from of cluster.ids) {
        if (from !== to) links.set(`${from}>${to}`, await Proxy.open(LogPort, fork()));
      }
    }
    cluster.routePeers((from, to) => links.get(`${from}>${to}`)?.port ?? 0);
    return new ProxiedNetwork(cluster.ids, links, clients);
  }

  /** The proxied client port of a server. */
  clientPort(id: number): number {
    return this.#clients.get(id)?.port ?? 0;
  }

  /** The proxy for the connections that one server opens to another, which carry its messages. */
  link(from: number, to: number): Proxy {
    return this.#links.get(`${from}>${to}`) as Proxy;
  }

  setFaults(faults: Faults): void {
    for (const proxy of [...this.#links.values(), ...this.#clients.values()]) proxy.faults = faults;
  }

  /** Lets only servers in the same group reach each other. Clients reach all servers. */
  partition(...groups: readonly (readonly number[])[]): void {
    for (const from of this.#ids) {
      for (const to of this.#ids) {
        const link = this.#links.get(`${from}>${to}`);
        if (groups.some((group) => group.includes(from) && group.includes(to))) link?.join();
        else link?.cut();
      }
    }
  }

  /** Removes all partitions and faults. */
  heal(): void {
    this.setFaults(RELIABLE);
    this.partition(this.#ids);
  }

  close(): void {
    for (const proxy of [...this.#links.values(), ...this.#clients.values()]) proxy.close();
  }
}
