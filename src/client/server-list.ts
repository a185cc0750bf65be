import type { KvraftError } from '../common/errors.ts';
import type { Prng } from '../base/prng.ts';
import type { RpcServerAddress } from '../api/rpc/rpc-handshake.ts';
import { addressText, type ServerAddress } from './address.ts';
import type { FinalCode } from './pending-call.ts';
import { timings, backoffMs } from './timings.ts';

/** A server address and the client's connection history for it. */
export interface KnownServer {
  readonly address: ServerAddress;
  /** The ID of the server at this address, as reported by any server. Null if unknown. */
  id: number | null;
  /** True if the application configured this address, in which case it is never removed. */
  readonly isGiven: boolean;
  failures: number;
  /** The earliest time for the next connection attempt. */
  retryAtMs: number;
  /** The last connection error since the client was last connected, or null. */
  lastError: KvraftError | null;
}

/** The cluster's membership and leader, as reported by one server. */
export interface ClusterView {
  readonly serverId: number;
  readonly leaderId: number | null;
  readonly servers: readonly RpcServerAddress[];
}

/** An error from a server that will never serve this client again. */
export type FinalError = KvraftError & { readonly code: FinalCode };

const isFinal = (error: KvraftError): error is FinalError =>
  !error.retryable && (error.code === 'WRONG_CLUSTER' || error.code === 'UNSUPPORTED_VERSION');

export interface ServerListOptions {
  readonly prng: Prng;
  /** Whether to use discovered servers. */
  readonly learns: boolean;
  /** Called when the leader changes or becomes unknown. */
  readonly onLeader: (id: number | null) => void;
}

/** Tracks the known servers and chooses which one to try next. */
export class ServerList {
  readonly #options: ServerListOptions;
  readonly #servers = new Map<string, KnownServer>();
  /** The last reported leader. */
  #leaderId: number | null = null;
  /** The last reported number of servers in the cluster. */
  #size = 0;
  /** The members, as last reported by a server that knew a leader. */
  members: readonly ServerAddress[] = [];
  onMembers: () => void = () => undefined;

  constructor(given: readonly ServerAddress[], options: ServerListOptions) {
    this.#options = options;
    for (const address of given) this.#add(address, null, true);
  }

  get all(): Iterable<KnownServer> {
    return this.#servers.values();
  }

  get leaderId(): number | null {
    return this.#leaderId;
  }

  set leaderId(id: number | null) {
    if (id === this.#leaderId) return;
    this.#leaderId = id;
    this.#options.onLeader(id);
  }

  /**
   * The leader's address, if known. A moved server can have several, so this picks the one with the fewest failures.
   */
  get leader(): KnownServer | null {
    let best: KnownServer | null = null;
    for (const server of this.#servers.values()) {
      if (server.id === null || server.id !== this.#leaderId) continue;
      if (best === null || server.failures < best.failures) best = server;
    }
    return best;
  }

  /**
   * Returns a permanent error if every address has failed and a majority has rejected this client for good,
   * otherwise null. This happens after a restore from a backup, which creates a new cluster.
   */
  get loss(): FinalError | null {
    const refusals: FinalError[] = [];
    for (const { lastError } of this.#servers.values()) {
      if (lastError === null) return null;
      if (isFinal(lastError)) refusals.push(lastError);
    }
    const [first = null] = refusals;
    return 2 * refusals.length > Math.min(this.#size, this.#servers.size) ? first : null;
  }

  /** Updates the list from what a connected server reports about itself and the other members. */
  learn(from: KnownServer, { serverId, leaderId, servers }: ClusterView): void {
    this.#size = servers.length;
    if (leaderId !== null) this.leaderId = leaderId;
    const named = new Set(servers.map(addressText));
    for (const [text, server] of this.#servers) {
      server.lastError = null;
      // Do not trust a leaderless server to remove addresses: it may have left the cluster long ago.
      const isGone = leaderId !== null && !server.isGiven && server !== from && !named.has(text);
      if (isGone) this.#servers.delete(text);
    }
    for (const { id, ...address } of servers) {
      // A configured address may predate a move of its server, so keep both addresses.
      const known = this.#servers.get(addressText(address));
      if (known !== undefined) known.id = id;
      else if (this.#options.learns) this.#add(address, id, false);
    }
    from.id = serverId;
    if (leaderId === null) return;
    this.members = servers;
    this.onMembers();
  }

  /**
   * Returns the server to try now: a random one among those with the fewest failures, preferring the leader.
   * If all are backing off, returns the time in milliseconds at which the first becomes available.
   */
  next(nowMs: number, except: KnownServer | null): KnownServer | number {
    let best: KnownServer[] = [];
    let earliestMs = Infinity;
    for (const server of this.#servers.values()) {
      if (server === except) continue;
      if (server.retryAtMs > nowMs) {
        earliestMs = Math.min(earliestMs, server.retryAtMs);
        continue;
      }
      const failures = best[0]?.failures ?? Infinity;
      if (server.failures < failures) best = [];
      if (server.failures <= failures) best.push(server);
    }
    const leader = this.leader;
    if (leader !== null && best.includes(leader)) return leader;
    return best[this.#options.prng.below(Math.max(1, best.length))] ?? earliestMs;
  }

  failed(server: KnownServer, error: KvraftError, nowMs: number): void {
    server.failures++;
    server.lastError = error;
    server.retryAtMs =
      nowMs + (error.retryable ? backoffMs(server.failures, this.#options.prng) : timings.refusedMs);
    // Forget the leader, unless it has another address that has not been tried.
    if (server.id === this.#leaderId && this.leader?.lastError !== null) this.leaderId = null;
  }

  succeeded(server: KnownServer): void {
    server.failures = 0;
    server.retryAtMs = 0;
    server.lastError = null;
  }

  #add({ host, port }: ServerAddress, id: number | null, isGiven: boolean): void {
    const text = addressText({ host, port });
    if (this.#servers.has(text)) return;
    const address = { host, port };
    this.#servers.set(text, { address, id, isGiven, failures: 0, retryAtMs: 0, lastError: null });
  }
}
