import type { Clock, Timer } from '../base/clock.ts';
import { KvraftError, ProtectedModeError } from '../common/errors.ts';
import type { Prng } from '../base/prng.ts';
import type { RpcWelcome } from '../api/rpc/rpc-handshake.ts';
import type { ServerAddress } from './address.ts';
import type { RpcNotice } from '../api/rpc/rpc-replies.ts';
import type { CredentialsProvider } from './credentials.ts';
import type { Dial } from './dial.ts';
import type { EmitEvent } from './events.ts';
import { leaderless, Link, type LinkHandler } from './link.ts';
import { ServerList, type FinalError, type KnownServer } from './server-list.ts';
import { timings } from './timings.ts';

export interface ConnectorOptions {
  readonly servers: readonly ServerAddress[];
  readonly learnServers: boolean;
  /** The expected cluster ID. If empty, the first cluster that responds is accepted. */
  readonly clusterId: string;
  readonly name?: string | undefined;
  /** The source of the client's credentials, or null for an anonymous client. */
  readonly credentials: CredentialsProvider | null;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly dial: Dial;
  readonly emit: EmitEvent;
  /** Called when a new connection becomes the current one. */
  readonly onLink: (link: Link) => void;
  /** Called when every known server has permanently rejected this client. `ServerList` has the reasons. */
  readonly onRefused: () => void;
}

/**
 * Maintains one connection: to the leader if its address is known, otherwise to any server. The current
 * connection is kept as long as its server responds and knows a leader, while the connector looks for a
 * better one.
 */
export class Connector implements LinkHandler {
  readonly servers: ServerList;
  readonly #options: ConnectorOptions;
  readonly #links = new Set<Link>();
  #clusterId: string;
  /** The size limits that the last server reported. */
  keyBytesMax = Infinity;
  valueBytesMax = Infinity;
  /** The current connection, on which requests are sent. */
  link: Link | null = null;
  /** The connection being established. */
  #candidate: Link | null = null;
  #retryTimer: Timer | null = null;
  #tickTimer: Timer | null = null;
  /** The last authentication failure, which any other server would repeat. Null if there was none. */
  #rejection: FinalError | null = null;
  #isClosed = false;

  constructor(options: ConnectorOptions) {
    this.#options = options;
    this.#clusterId = options.clusterId;
    const { servers, prng, learnServers: learns, emit } = options;
    this.servers = new ServerList(servers, { prng, learns, onLeader: (id) => emit('leader', id) });
  }

  /** Empty until the first server has responded. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /** The permanent error that makes the cluster unusable for this client, or null while a retry can succeed. */
  get loss(): FinalError | null {
    return this.link === null ? (this.#rejection ?? this.servers.loss) : null;
  }

  get rejection(): KvraftError | null {
    return this.#rejection;
  }

  start(): void {
    this.#tickTimer = this.#options.clock.setTimer(timings.tickMs, this.#tick);
    this.#connect();
  }

  close(error: KvraftError): void {
    this.#isClosed = true;
    this.#tickTimer?.cancel();
    this.#retryTimer?.cancel();
    for (const link of this.#links) link.close(error);
  }

  /** Tries to connect to the leader, because the current server is not the leader. */
  seekLeader(): void {
    const { leader } = this.servers;
    if (this.#candidate !== null || leader === null || leader.id === this.link?.welcome.serverId) return;
    if (leader.retryAtMs <= this.#nowMs()) this.#dial(leader);
  }

  // LinkHandler callbacks.

  welcomed(link: Link, welcome: RpcWelcome): void {
    link.whenAdmitted(() => this.#admitted(link, welcome));
  }

  #admitted(link: Link, welcome: RpcWelcome): void {
    if (this.#isClosed) return;
    const { clusterId, leaderId, serverId } = welcome;
    this.keyBytesMax = welcome.keyBytesMax;
    this.valueBytesMax = welcome.valueBytesMax;
    if (this.#clusterId === '') this.#clusterId = clusterId;
    this.servers.learn(link.server, welcome);
    this.#candidate = null;
    if (this.#isBetter(serverId, leaderId)) return this.#adopt(link);
    if (leaderId === null) {
      const message = 'this server has no leader either';
      this.servers.failed(
        link.server,
        new KvraftError('UNREACHABLE', message, { retryable: true }),
        this.#nowMs(),
      );
    }
    link.retire();
  }

  leaderHint(leaderId: number | null): void {
    this.servers.leaderId = leaderId;
  }

  serversChanged({ server, welcome }: Link, { servers, sizes }: RpcNotice): void {
    if (sizes !== null) ({ keyBytesMax: this.keyBytesMax, valueBytesMax: this.valueBytesMax } = sizes);
    const { leaderId } = this.servers;
    this.servers.learn(server, { serverId: welcome.serverId, leaderId, servers });
  }

  closed(link: Link, error: KvraftError): void {
    this.#links.delete(link);
    if (this.#isClosed) return;
    if (link !== this.#candidate && link !== this.link) return;
    if (link === this.link && link.ageMs >= timings.stableMsMin) this.servers.succeeded(link.server);
    this.servers.failed(link.server, error, this.#nowMs());
    if (link === this.#candidate) {
      this.#candidate = null;
      this.#options.emit('retry', error);
    } else {
      this.link = null;
      this.#options.emit('disconnect', error);
    }
    // A server without a leader, such as a removed one, can still accept credentials that the cluster has revoked.
    if (this.link !== null && this.link.leaderlessTicks > 0 && isRejection(error))
      return this.link.close(error);
    if (this.link !== null) return this.seekLeader();
    this.#rejection = isRejection(error) ? error : null;
    if (this.#rejection !== null || this.#allRefuse()) this.#options.onRefused();
    if (this.#rejection === null) this.#connect();
    else this.#connectLater(timings.refusedMs);
  }

  /** In order of preference: the leader, a server that knows the leader, any server. */
  #isBetter(serverId: number, leaderId: number | null): boolean {
    if (this.link === null) return true;
    return this.link.leaderlessTicks > 0 ? leaderId !== null : leaderId === serverId;
  }

  #adopt(link: Link): void {
    const former = this.link;
    this.link = link;
    this.#rejection = null;
    this.#options.emit('connect', { id: link.welcome.serverId, ...link.server.address });
    this.#options.onLink(link);
    if (former !== null && former.leaderlessTicks > 0) former.close(leaderless());
    else former?.retire();
    // Seek the leader only once per outage, so that servers that disagree cannot bounce the client between them.
    if (former === null) this.seekLeader();
  }

  #allRefuse(): boolean {
    for (const { lastError } of this.servers.all) if (lastError === null || lastError.retryable) return false;
    return true;
  }

  /** Connects to the next server, immediately or after its backoff. */
  readonly #connect = (): void => {
    if (this.#isClosed || this.#candidate !== null) return;
    this.#retryTimer?.cancel();
    const nowMs = this.#nowMs();
    const next = this.servers.next(nowMs, this.link?.server ?? null);
    if (typeof next !== 'number') this.#dial(next);
    else if (this.link === null) {
      this.#connectLater(Math.max(1, next - nowMs));
    }
  };

  #connectLater(delayMs: number): void {
    this.#retryTimer?.cancel();
    this.#retryTimer = this.#options.clock.setTimer(delayMs, this.#connect);
  }

  #dial(server: KnownServer): void {
    const { dial, clock, name, credentials } = this.#options;
    const link = new Link({
      server,
      dial,
      clock,
      name,
      credentials,
      clusterId: this.#clusterId,
      handler: this,
    });
    this.#candidate = link;
    this.#links.add(link);
  }

  readonly #tick = (): void => {
    const { clock } = this.#options;
    this.#tickTimer = clock.setTimer(timings.tickMs, this.#tick);
    for (const link of this.#links) link.tick();
    const current = this.link;
    if (current !== null && !current.isIdle && current.leaderlessTicks > timings.leaderlessTicksMax)
      this.#connect();
  };

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

/** An authentication failure applies to the whole cluster, because all servers share the same users. Protected mode depends on the machine. */
const isRejection = (error: KvraftError): error is FinalError =>
  !error.retryable && error.code === 'UNAUTHENTICATED' && !(error instanceof ProtectedModeError);
