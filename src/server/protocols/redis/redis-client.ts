/** The state of one Redis connection that its commands read and change, and the shape of those commands. */
import { DEFAULT_USER } from '../../../api/access-change.ts';
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { asClientName } from '../../../common/client-name.ts';
import { ProtectedModeError, KvraftError } from '../../../common/errors.ts';
import type { CommandRow } from '../../../state/redis/command.ts';
import type { PortCommandName } from '../../../state/redis/port-commands.ts';
import { CHANNEL, PATTERN, SHARD_CHANNEL, type TopicKind } from '../../../state/redis/pubsub.ts';
import { encodeReply, type RedisError, type Reply, type RespVersion } from '../../../api/redis/reply.ts';
import type { WatchedKey } from '../../../api/redis/request.ts';
import type { RequestListenerOptions } from '../../listeners/request-connection.ts';
import type { Login } from '../../service/access/login.ts';
import type { Principal } from '../../service/access/principal.ts';
import {
  endpoint,
  type CommandStatistics,
  type Monitor,
  type ReadOutcome,
  type ReadView,
} from '../../service/kv-service.ts';
import type { ListedClient } from '../../service/redis/clients.ts';
import type { Subscriber } from '../../service/redis/subscriptions.ts';
import type { Tracker } from '../../service/redis/tracker.ts';
import { staysOpen, type RedisCluster } from './cluster-view.ts';
import type { SentinelMonitor } from './sentinel/monitor.ts';
import { Encoded, error } from './wire/resp-replies.ts';

export const NO_LOGIN = error('NOAUTH Authentication required.');

/** The reply to a client that is not admitted. Without a particular reason, it is `otherwise`. */
export function loginError(refusal: KvraftError, otherwise = NO_LOGIN): RedisError {
  if (refusal.code === 'RESTORING') return error(`LOADING ${refusal.message}`);
  return refusal instanceof ProtectedModeError ? error(`DENIED ${refusal.message}`) : otherwise;
}

/** The settings that all connections of a listener share. */
export interface RedisSetup extends Pick<
  RequestListenerOptions,
  'service' | 'clock' | 'admission' | 'settings'
> {
  readonly cluster: RedisCluster;
  readonly monitor: SentinelMonitor;
}

/** A reply, or a function that starts asynchronous work and calls back once, through the connection's guard. */
export type ResultOrTask = Result | Task;
export type Task = (done: (result: Result) => void) => void;
export type Result = Reply | Encoded | KvraftError;

export type Handler = (client: RedisClient, args: readonly string[]) => ResultOrTask;
/** The handlers for some of the rows in `state/redis/port-commands.ts`. */
export type Handlers = Partial<Record<PortCommandName, Handler>>;

/** A command that the port executes itself, after all earlier commands of the connection have completed. */
export interface PortCommand extends CommandRow {
  readonly run: Handler;
}

/** The commands after MULTI. */
export interface MultiBlock {
  readonly commands: (readonly string[])[];
  bytes: number;
  /** The number of port commands among them. */
  portCommands: number;
  /** True if a command was refused, so that EXEC must fail. */
  isAborted: boolean;
}

/** A reply that is sent in parts. */
export interface Transfer {
  /** Called when the client has read some of them. */
  resume(): void;
  /** Completes the command without the rest, and closes the connection. */
  abort(): void;
}

export interface Connection extends ListedClient, Subscriber, Monitor {
  /** True once the client has closed its side, or the server is stopping. */
  readonly hasInputEnded: boolean;
  /** Sends a part of the current reply. If it returns false, the next must wait for `Transfer.resume`. */
  sendPart(part: string | Uint8Array): boolean;
  /** From now on, the connection closes when its server has lost the leader, so that the client tries another server. */
  closeWithoutLeader(): void;
}

/** The number of distinct server ids. */
export const SERVER_IDS = 65_536;

export class RedisClient {
  readonly setup: RedisSetup;
  readonly principal: Principal;
  readonly connection: Connection;
  readonly id: number;
  readonly sinceMs: number;
  /** True if it has connected while `awaitsCluster` was true. */
  readonly isEarly: boolean;
  activeMs: number;
  lastCommand = 'NULL';
  /** The statistics of the command that was planned last; null if it was unknown or rejected. */
  planned: CommandStatistics | null = null;
  #name = '';
  libraryName = '';
  libraryVersion = '';
  hasReadInfo = false;
  hasUsedSentinel = false;
  /** Set by REPLICAOF. A Sentinel sends CLIENT KILL after it to each server, and means only that server's clients. */
  killsLocally = false;
  /** The last login, even if it has been revoked since. Null before the first one, and after RESET. */
  login: Login | null = null;
  /** True during a command that changes users, which can revoke the client's own login. */
  isChangingUsers = false;
  resp: RespVersion = 2;
  db = 0;
  /** Set by CLIENT REPLY: the number of commands, including the current one, whose replies are discarded. */
  mutedCommands = 0;
  /** Set by QUIT: the connection closes after the reply. */
  isQuitting = false;
  /** True once the connection has closed. Commands that had arrived can still be executing. */
  isGone = false;
  isBlocked = false;
  /** Set by REPLCONF: the client can receive a dump of unknown length, and is not a replica. */
  takesDumps = false;
  /** True if its dump must have only the function libraries. */
  dumpsOnlyLibraries = false;
  transfer: Transfer | null = null;
  /** True while it is undecided whether a subscription is allowed. Later commands depend on that. */
  isAuthorizing = false;
  /** These are only reported, because kvraft evicts no clients, and every read counts as a use of its key. */
  isNoEvict = false;
  isNoTouch = false;
  /** Null while client-side caching is off. */
  tracker: Tracker | null = null;
  transaction: MultiBlock | null = null;
  watched: Map<string, WatchedKey> | null = null;
  watchedBytes = 0;
  #knowsLeader = false;
  /** The subscribed channels and patterns, including those that are not yet confirmed. */
  topics: Record<TopicKind, Set<string>> | null = null;

  constructor(setup: RedisSetup, principal: Principal, connection: Connection) {
    this.setup = setup;
    this.principal = principal;
    this.connection = connection;
    this.id = ++setup.service.redis.clients.accepted * SERVER_IDS + setup.cluster.own().id;
    this.sinceMs = this.activeMs = setup.clock.monotonicMs();
    this.isEarly = this.awaitsCluster;
    this.#knowsLeader = this.#isAtLeader;
  }

  /** Whether the client cannot write. One that has connected or written to the leader keeps writing after a handover. */
  get isReadOnly(): boolean {
    const { replication } = this.setup.cluster;
    if (this.#knowsLeader || replication === undefined) return false;
    this.#knowsLeader = this.#isAtLeader;
    return !this.#knowsLeader && replication.role.isReadOnly;
  }

  get #isAtLeader(): boolean {
    const { cluster } = this.setup;
    return cluster.replication?.awaitedPrimary === null && cluster.leader() === cluster.own().id;
  }

  get name(): string {
    return this.#name;
  }

  set name(name: string) {
    this.#name = name;
    this.principal.clientName = asClientName(name);
  }

  get isSubscribed(): boolean {
    return this.topics !== null && this.topicCount(CHANNEL, PATTERN, SHARD_CHANNEL) > 0;
  }

  get address(): string {
    const { address, port = 0 } = this.principal.peer;
    return endpoint(address, port);
  }

  get localAddress(): string {
    const { host, port } = this.setup.cluster.own();
    return endpoint(this.principal.peer.localAddress ?? host, port);
  }

  /** The user's name as a byte string. */
  get userName(): string {
    return encodeUtf8(this.principal.user || DEFAULT_USER);
  }

  /** True if the client lacks a login that the cluster requires; see `sentinel/guests.ts`. */
  get isGuest(): boolean {
    return !this.principal.isAuthenticated;
  }

  /** A member opens the ports of its `redis.conf` for the other servers before it has the cluster's users. So does a server that migrates. */
  get awaitsCluster(): boolean {
    const { cluster, service } = this.setup;
    if (service.gate.areUsersUnknown) return true;
    return (
      cluster.replication !== undefined && service.gate.isClosed && cluster.snapshots?.isLoading !== true
    );
  }

  /** Also true while authentication is off. */
  get isAdministrator(): boolean {
    return this.principal.enforcedPermissions?.mayAll('manage') !== false;
  }

  /** Whether the client runs a command as an administrator, which a role can allow other users too. */
  administers(command: PortCommandName): boolean {
    return this.principal.enforcedPermissions?.administers(command) !== false;
  }

  /** The number of databases, as far as this server has applied the log. */
  get databases(): number {
    return this.setup.service.store.settings.redisDatabases;
  }

  /** The deadline of a request that starts now. */
  get deadlineMs(): number {
    return this.setup.clock.monotonicMs() + this.setup.settings.requestTimeoutMs;
  }

  topicCount(...kinds: readonly TopicKind[]): number {
    return kinds.reduce((sum, kind) => sum + (this.topics?.[kind].size ?? 0), 0);
  }

  /** True if a command that needs no data must answer from the local state, because `redis-server` has no leader. */
  get answersLocally(): boolean {
    return staysOpen(this.setup.cluster) && !this.setup.service.leader.isKnown;
  }

  /** Builds a reply behind a read barrier. */
  read(reply: (view: ReadView) => Reply, isStale = false): Task {
    const { service } = this.setup;
    return (done) => {
      const view = isStale ? null : service.readAtOnce(this.principal);
      if (view !== null) return done(readWith(view, reply));
      service.read(this.principal, this.deadlineMs, (outcome) => done(readWith(outcome, reply)), isStale);
    };
  }

  /** Returns null if the connection must close instead of replying. */
  encode(result: Result): string | null {
    if (result instanceof Encoded) return result.text;
    if (!(result instanceof KvraftError)) return encodeReply(result, this.resp);
    const reply = errorReply(result);
    return reply && encodeReply(reply, this.resp);
  }

  unwatch(): void {
    this.watched = null;
    this.watchedBytes = 0;
  }
}

/** Returns the result of `read`, or the reason why the barrier failed or the policy refused the read. */
export function readWith<T>(outcome: ReadOutcome, read: (view: ReadView) => T): T | KvraftError {
  if (!outcome.ok) return outcome.error;
  try {
    return read(outcome);
  } catch (error) {
    if (!(error instanceof KvraftError) || error.code === 'STORE_DAMAGED') throw error;
    return error;
  }
}

/**
 * The reply for a failed request, or null if the connection must close instead. An error reply always means that the command was
 * not executed. If this server cannot serve at all, closing makes the client try another one.
 */
function errorReply(failure: KvraftError): RedisError | null {
  const { code, outcome, retryable, message } = failure;
  if (outcome === 'unknown' || code === 'TIMEOUT' || code === 'NOT_LEADER' || code === 'STOPPED') return null;
  if (code === 'UNAUTHENTICATED') return loginError(failure);
  if (code === 'PERMISSION_DENIED') return error(`NOPERM ${encodeUtf8(message)}`);
  if (code === 'RESTORING') return error(`LOADING ${message}`);
  if (code === 'NO_SPACE') return error(`OOM ${encodeUtf8(message)}`);
  return error(`${retryable ? 'TRYAGAIN' : 'ERR'} ${encodeUtf8(message)}`);
}
