import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Prng } from '../../../base/prng.ts';
import { REBUILD_OPTION } from '../../../common/rebuild-option.ts';
import { generationOf, memberId, serverOf, type MemberId } from '../../raft/types.ts';
import type { PeerIdentity } from '../../net/transport.ts';
import type { BindRecord, FoundRecord } from '../log/envelope.ts';
import { randomHex, type Identity } from './identity.ts';
import type { Membership } from './membership.ts';
import type { ReplicaOptions } from '../options.ts';

export interface FoundingOptions {
  readonly membership: Membership;
  readonly identity: Identity;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly options: Pick<ReplicaOptions, 'foundingWaitMs'>;
}

/**
 * How long a server that has seen a cluster waits before it warns. A cluster that has it as a member sends
 * entries sooner.
 */
const REMIND_AFTER_MS = 5_000;

/**
 * Bootstraps a cluster from servers with empty data directories. The first leader writes the cluster id, then
 * binds each member to the data directory that it was first seen with. Until that binding is in the log,
 * every server that has met the member keeps a durable pin of its directory, so that a directory wiped in
 * between is detected.
 *
 * Servers that have lost their data look like new ones. To keep them from bootstrapping a second cluster next
 * to the existing one, the first election waits until all configured servers have connected with empty
 * directories or, if the configuration allows a majority, until a timeout. A server that sees an existing
 * cluster in the meantime never takes part in a bootstrap.
 */
export class Founding {
  readonly #membership: Membership;
  readonly #identity: Identity;
  readonly #logger: Logger;
  /**
   * The directory ids of connected members that the log has not bound yet. While this is empty, there are no
   * `records` to append.
   */
  readonly unbound = new Map<MemberId, string>();
  /** The members whose binding this server has already appended in this term. */
  #written = new Set<MemberId>();
  #foundWritten = false;
  #term = 0;
  /** The configured servers that have not connected yet. */
  readonly #missing: Set<MemberId>;
  readonly #clock: Clock;
  readonly #startMs: number;
  readonly #waitMs: number;
  #shouldLogWait = true;
  #reminds = true;

  constructor({ membership, identity, logger, clock, options }: FoundingOptions) {
    this.#membership = membership;
    this.#identity = identity;
    this.#logger = logger;
    this.unbound.set(identity.member, identity.incarnation);
    this.#missing = new Set(identity.foundingServers.map((server) => memberId(server, 0)));
    this.#missing.delete(identity.member);
    this.#clock = clock;
    this.#startMs = clock.monotonicMs();
    this.#waitMs = options.foundingWaitMs;
  }

  /**
   * Whether this server may take part in electing a candidate with this last index. A candidate with an empty
   * log would bootstrap a cluster.
   */
  mayElect(lastLogIndex: number): boolean {
    return lastLogIndex > 0 || this.#mayBegin();
  }

  /** What a server without data is waiting for, or empty if it may bootstrap. */
  get waiting(): string {
    if (this.#identity.clusterId !== '') return '';
    const { heardOf } = this.#identity;
    if (heardOf !== '')
      return `for the log entries of cluster ${heardOf}, or to be rebuilt with ${REBUILD_OPTION}`;
    return this.#missing.size === 0
      ? ''
      : `for ${this.#missingServers} to connect, to bootstrap a new cluster`;
  }

  get #missingServers(): string {
    const servers = [...this.#missing].map(serverOf);
    return `${servers.length === 1 ? 'server' : 'servers'} ${servers.join(', ')}`;
  }

  #mayBegin(): boolean {
    if (this.#identity.clusterId !== '') return true;
    if (this.#identity.heardOf !== '') {
      this.#remind();
      return false;
    }
    if (this.#missing.size === 0 || this.#passed(this.#waitMs)) return true;
    if (this.#shouldLogWait) {
      this.#shouldLogWait = false;
      const until = Number.isFinite(this.#waitMs)
        ? `for at most ${this.#waitMs / 1_000} s`
        : 'until all are connected';
      this.#logger.info({}, `no cluster yet: waiting for ${this.#missingServers}, ${until}`);
    }
    return false;
  }

  #passed(ms: number): boolean {
    return this.#clock.monotonicMs() - this.#startMs >= ms;
  }

  /** Warns the operator, once, if the cluster that this server has seen sends it no entries. */
  #remind(): void {
    if (!this.#reminds || !this.#passed(REMIND_AFTER_MS)) return;
    this.#reminds = false;
    this.#logger.warn(
      { clusterId: this.#identity.heardOf },
      'this server has no data and will not bootstrap a cluster, because it has seen an existing one: if it belongs to that cluster, start the other ' +
        `servers or rebuild this one with ${REBUILD_OPTION}; otherwise remove its data directory and correct the addresses`,
    );
  }

  /**
   * Handles the handshake of a configured peer. A server that belongs to no cluster durably records the
   * peer's cluster id.
   */
  hear({ member, clusterId }: PeerIdentity): void {
    const identity = this.#identity;
    if (clusterId === '' || this.#membership.clusterId !== '' || identity.clusterId !== '') return;
    const server = serverOf(member);
    if (server === serverOf(identity.member) || !identity.foundingServers.includes(server)) return;
    if (identity.heardOf !== '') return;
    identity.hearOf(clusterId);
    this.#logger.info(
      { peer: server, clusterId },
      'found an existing cluster; this server will not bootstrap a new one',
    );
  }

  /** Called when both sides have accepted a connection. Returns whether it was the last configured server to connect. */
  onConnected(peer: MemberId): boolean {
    return this.#missing.delete(peer) && this.#missing.size === 0;
  }

  /** Pins the data directory of an admitted peer that the log has not bound yet. */
  meet(peer: PeerIdentity): void {
    if (this.#membership.incarnationOf(peer.member) !== undefined) return;
    if (this.#identity.pinOf(peer.member) === undefined) this.#identity.pin(peer.member, peer.incarnation);
    this.unbound.set(peer.member, peer.incarnation);
  }

  /** The records that the leader of `term` should append now. Each is returned once per term. */
  records(term: number, prng: Prng): (FoundRecord | BindRecord)[] {
    if (term !== this.#term) {
      this.#term = term;
      this.#written = new Set();
      this.#foundWritten = false;
    }
    if (this.#membership.clusterId === '') {
      if (this.#foundWritten) return [];
      this.#foundWritten = true;
      const clusterId = randomHex(prng, 4);
      if (this.#missing.size === 0) this.#logger.info({ clusterId }, 'bootstrapping the cluster');
      else {
        this.#logger.warn(
          { clusterId },
          `bootstrapping a new cluster without ${this.#missingServers}: if an existing cluster has data there, ` +
            'stop this server and see docs/recovery.md#a-second-cluster-has-formed',
        );
      }
      return [{ record: 'found', clusterId, servers: this.#identity.foundingServers }];
    }
    const records: BindRecord[] = [];
    for (const [member, incarnation] of this.unbound) {
      if (this.#membership.incarnationOf(member) !== undefined) {
        this.unbound.delete(member);
      } else if (!this.#written.has(member)) {
        this.#written.add(member);
        records.push({ record: 'bind', member, incarnation });
      }
    }
    return records;
  }

  /** Throws if the replicated membership contradicts this server's data directory or configuration. */
  check(): void {
    const { member, incarnation, foundingServers, clusterId } = this.#identity;
    const known = this.#membership.incarnationOf(member);
    if (known !== undefined && known !== incarnation) {
      throw new KvraftError(
        'WRONG_INCARNATION',
        'the cluster knows this server with a different data directory: restore that directory, or rebuild this server from the others',
      );
    }
    if (this.#membership.clusterId === '') return;
    if (clusterId !== '' && clusterId !== this.#membership.clusterId) {
      throw new KvraftError(
        'WRONG_CLUSTER',
        `this data directory belongs to a different cluster, ${clusterId}`,
      );
    }
    const founders = this.#membership.foundingServers;
    const isFounder = clusterId === '' && generationOf(member) === 0;
    if (isFounder && founders.join() !== foundingServers.join()) {
      throw new KvraftError(
        'INVALID_CONFIG',
        `the cluster was bootstrapped with servers ${founders.join(', ')}, but this configuration lists ` +
          `${foundingServers.join(', ')}: give every server the same list or, if the members have changed since then, rebuild this ` +
          'server from the others',
      );
    }
  }
}
