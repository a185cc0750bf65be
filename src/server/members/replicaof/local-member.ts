/** One run of a `redis-server`, as the other servers of its cluster see it. */
import type { Clock } from '../../../base/clock.ts';
import { isLoopback } from '../../../base/loopback.ts';
import { messageOf } from '../../../common/errors.ts';
import type { FailureLog } from '../../../common/failure-log.ts';
import { isSameEndpoints, type ServerEndpoints } from '../../../replication/net/server-address.ts';
import type { Enlistment } from '../../../replication/replica/members/changes.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import type { SettingsReport } from '../../protocols/redis/replication.ts';
import type { Announcing, ServerAt } from '../announcing.ts';
import { requestEntry } from '../joiner/admission.ts';
import type { AskPeer } from '../joiner/joiner.ts';
import type { Local } from '../joiner/standing.ts';
import type { MemberRecord, MemberVolume } from './member-record.ts';
import type { Exchanges, Introduction, Invitation } from './messages.ts';
import type { RedisFiles } from './changed-files.ts';
import type { ReplicaWait } from './replica-wait.ts';

/** What a server's configuration says about replication. */
export interface ReplicaConfig {
  /** REPLICAOF can change it at any time. */
  readonly primary: Endpoint | null;
  /** True without `save` rules and an append-only file. */
  readonly isCache: boolean;
  /** False with `replica-priority 0`. */
  readonly canVote: boolean;
  readonly replicasMin: number;
  readonly wait: ReplicaWait;
  /** Whether its users have passwords, which those of the primary must not replace with none. */
  readonly needsPassword: boolean;
  /** What it announces if its machine has this address. */
  readonly endpointsAt: (host: string) => ServerEndpoints;
}

/** A connection to the Redis port of another server. */
export interface Contact extends Disposable {
  /** The address at which the other server can probably reach this one. */
  readonly localHost: string;
  /** Rejects with a message that calls the other server "it". The error is `retryable` if that is not running, and `PERMISSION_DENIED` if `masteruser` is not allowed to join. */
  ask<Name extends keyof Exchanges>(name: Name, request: Exchanges[Name][0]): Promise<Exchanges[Name][1]>;
}

export interface ReplicaNetwork {
  /** Logs in with the credentials of a Redis replica. Rejects like `Contact.ask`. */
  readonly connect: (target: Endpoint) => Promise<Contact>;
  /** Returns the reason why a Redis port gives no reply at all, or null. */
  readonly whyUnreachable: (target: Endpoint) => Promise<string | null>;
  readonly askPeer: AskPeer;
  /** Sends a request to this server's own peer port. */
  readonly askSelf: (request: object) => Promise<unknown>;
}

export interface MemberParts {
  readonly server: Announcing & { recover(): Promise<void> };
  readonly config: ReplicaConfig;
  readonly volume: MemberVolume;
  readonly files: RedisFiles;
  readonly network: ReplicaNetwork;
  readonly clock: Clock;
  readonly logger: FailureLog;
  /** The address of this machine at the start, or null if no other server has needed it yet. */
  readonly host: string | null;
  readonly settings: () => SettingsReport;
  readonly secrets: () => Pick<Invitation, 'secret' | 'token'>;
  /** Whether clients need no password now. */
  readonly isOpen: () => boolean;
  /** Stops the server, runs `change`, and starts another run. */
  readonly restart: (change: () => Promise<void> | void) => void;
}

export class LocalMember {
  readonly parts: MemberParts;
  /** True once this run is ending. */
  isOver = false;
  /** Set while the server hands its vote to another before it stops. */
  isStopping = false;
  /** Whether the server at its `replicaof` address has no `replicaof` itself. */
  hasMetPrimary = false;
  #host: string | null;

  constructor(parts: MemberParts) {
    this.parts = parts;
    this.#host = parts.host;
  }

  get record(): MemberRecord {
    return this.parts.volume.member;
  }

  /** The server to ask for an invitation, and for the addresses of the others. */
  get primary(): Endpoint | null {
    return this.parts.config.primary ?? this.record.follows ?? null;
  }

  /** The address of this machine that the others reach, once a connection has shown it. */
  get host(): string | undefined {
    return this.#host ?? undefined;
  }

  get endpoints(): ServerEndpoints {
    return this.parts.config.endpointsAt(this.#host ?? 'localhost');
  }

  get local(): Local {
    const { server, config } = this.parts;
    const { stage, replaces, invitation } = this.record;
    const local = server.local();
    const isWaiting = stage === 'waiting' || stage === 'leaving';
    const isEarlier = (id: string): boolean => !isWaiting && id !== local.clusterId;
    return {
      stage: isWaiting ? 'waiting' : stage,
      replaces: [...new Set([...replaces, ...local.replaces])].filter(isEarlier),
      invitedTo: isWaiting ? invitation?.clusterId : undefined,
      isCache: config.isCache,
      at: stage === 'joining' ? this.endpoints : undefined,
      ...withoutStanding(local),
    };
  }

  get introduction(): Introduction {
    const {
      stage,
      serverId,
      clusterId,
      replaces,
      continues,
      isUnused,
      hasLeader,
      isCache,
      invitedTo,
      keys,
      hasSoleVoter,
      members,
    } = this.local;
    return {
      at: this.endpoints,
      ...{ keys, hasSoleVoter, members },
      ...{ stage, serverId, clusterId, replaces, continues, isUnused, hasLeader, isCache, invitedTo },
      ...this.parts.server.history(),
    };
  }

  /** Those of all members, with its own. */
  get addresses(): ServerAt[] {
    const own = this.record.stage === 'member' ? [{ id: this.record.serverId, ...this.endpoints }] : [];
    return [...own, ...this.parts.server.candidates()];
  }

  get invitation(): Invitation {
    const { clusterId, replaces } = this.local;
    return {
      clusterId,
      replaces,
      addresses: this.addresses,
      loaded: this.parts.volume.loaded,
      ...this.parts.secrets(),
    };
  }

  entryAs(server: number, isNew: boolean): Enlistment {
    const { canVote, replicasMin } = this.parts.config;
    // Until it is a member, a server can start over, which would lose its vote.
    const copy = !canVote || this.isStopping || this.record.stage !== 'member';
    return { kind: 'enlist', server, place: this.endpoints, copy, replicasMin, isNew };
  }

  /** Makes one attempt to bring its entry in the cluster up to date. Returns whether it is. */
  async enlist(): Promise<boolean> {
    const wanted = this.entryAs(this.record.serverId, false);
    const { at, copy = false, voting } = this.local.entries.find(({ id }) => id === wanted.server) ?? {};
    const isCurrent = at != null && isSameEndpoints(at, wanted.place) && copy === wanted.copy;
    return (
      (isCurrent && voting?.replicasMin === wanted.replicasMin) ||
      requestEntry(this.parts.network.askSelf, wanted)
    );
  }

  /** For what the server can find out again: a full disk must not keep it from its cluster. */
  remember(fields: Partial<MemberRecord>): void {
    try {
      this.parts.volume.updateMember(fields);
      this.parts.logger.succeeded('record-file', { step: 'replicas' });
    } catch (error) {
      const details = { step: 'replicas', error: messageOf(error) };
      this.parts.logger.failed('record-file', 'cannot record the state of replication', details);
    }
  }

  /** Takes the local address of a connection with another server as its own. Other machines cannot use a loopback address. */
  noteHost(host: string): void {
    const before = this.#host;
    if (host === '' || (before !== null && isLoopback(host) && !isLoopback(before))) return;
    const announced = this.endpoints;
    this.#host = host;
    const { stage } = this.record;
    if (stage === 'alone') return;
    this.remember({ host });
    const isMember = stage === 'member' || stage === 'joining';
    if (isMember && !isSameEndpoints(announced, this.endpoints)) this.parts.server.announce(this.endpoints);
  }

  /** Turns a single server into the first member of its cluster. */
  becomeMember(): void {
    const { volume, server } = this.parts;
    volume.updateMember({ stage: 'member', clusterId: this.local.clusterId, host: this.host });
    server.announce(this.endpoints);
  }

  /** Refuses data commands from now on. `change` runs when the server has stopped. */
  restart(change: () => Promise<void> | void): void {
    if (this.isOver) return;
    this.isOver = true;
    this.parts.restart(change);
  }
}

const withoutStanding = ({ stage: _stage, replaces: _replaces, ...rest }: Local) => rest;
