/** What a server is started with, and what its owner can do with it. */
import type { FailureLog } from '../../common/failure-log.ts';
import type { Logger } from '../../base/logger.ts';
import type { ConnectionStream } from '../listeners/client-connection.ts';
import type { AcceptedConnection } from '../protocols/rpc/rpc-service.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import type { TcpTransportOptions } from '../../replication/net/tcp-transport.ts';
import type { ClusterConfig } from '../config/config.ts';
import type { ListenerConfig } from '../config/listeners.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { Announcing } from '../members/announcing.ts';
import type { SelfService } from '../members/joiner/configured-source.ts';
import type { Snapshots } from '../protocols/redis/snapshots.ts';
import type { RedisHost } from '../ports/redis-host.ts';
import type { RedisSettings } from '../ports/redis-settings.ts';
import type { MemoryBudget } from '../host/memory-budget.ts';
import type { ServerStatus } from '../status/status.ts';
import type { Platform } from './platform.ts';
import type { DirectLoad } from './direct-load.ts';
import type { RecoveryMode } from '../recovery/survivor.ts';
import type { ClusterRecord } from '../members/cluster-record.ts';
import type { Founding } from '../members/first-founding.ts';
import type { NewIncarnation } from '../members/join.ts';
import type { AccessView } from '../../state/access/access.ts';
import type { IntegritySetup } from '../integrity/integrity.ts';

/** Users that a server's settings declare, such as its initial ones. */
export interface UserSource {
  /** Returns a reason to fail the readiness check and refuse clients, or an empty string. */
  whyClosed?(isAuthenticationOn: boolean): string;
  /** Replaces the usual error of protected mode, whose remedies do not fit this way of starting a server. */
  readonly refusal?: string;
  /** Is repeated until it resolves with true. A source whose owner applies it has none. */
  apply?(server: RunningServer, logger: Logger): Promise<boolean>;
  /** Completes "cannot …" in the message about a failure of `apply`. */
  readonly purpose?: string;
  /** Replaces the usual intervals between the calls of `apply`. */
  readonly everyMs?: number;
}

export interface ServerSetup {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly logger: Logger;
  /** Client ports in addition to those in the configuration. The other servers do not know about them. */
  readonly listen?: readonly ListenerConfig[];
  /** Discard the data and rejoin as a new member that copies everything from the others. */
  readonly rebuild: boolean;
  /** The identity to use if the data directory is empty, for joining a cluster that expects this server. */
  readonly joins?: NewIncarnation | undefined;
  readonly users?: readonly UserSource[];
  readonly selfService?: SelfService;
  /** See `Announcing`. The server still listens as its configuration says. */
  readonly announced?: ServerEndpoints | undefined;
  /** Applications use only the ports of `serveRedis`. The others accept no passwords, and the log does not describe them. */
  readonly isRedisOnly?: true;
  /** Whether the process is about to stop. The server still serves, but closes HTTP connections after each response. */
  readonly isDraining?: () => boolean;
  /** Default: this machine. */
  readonly platform?: Platform | undefined;
  /** Called on a fatal error, after which the server acknowledges nothing more. The process (or worker) must exit. */
  readonly onFatal: (error: Error) => void;
}

/** The setup with the TLS files and secret loaded. A server can be opened with it more than once. */
export interface OpenSetup extends ServerSetup, IntegritySetup {
  readonly logger: FailureLog;
  readonly platform: Platform;
  /** With `rebuild`: the description of the damage that this rebuild repairs. */
  readonly repairs?: string;
  /** With `rebuild`: delete the old data, because it takes the space that the server needs to catch up. */
  readonly discards?: boolean;
  /** Make this server the only member of a new cluster before it starts. */
  readonly recovers?: RecoveryMode;
  /** Null under the primary-backup engine. Otherwise, `config` is that of the record. */
  readonly record: ClusterRecord | null;
  readonly onStranger?: TcpTransportOptions['onStranger'];
  /** Called when `kvraft recover` asks for that. The caller must stop the server, and open it again with `recovers`. */
  readonly onRecover: (mode: RecoveryMode) => void;
}

/** The logger and fatal-error handler that the process provides to its server. */
export type ServerIncarnation = Pick<ServerSetup, 'logger' | 'onFatal'>;

export interface RunningServer extends Announcing {
  status(): ServerStatus;
  /** On the leader of a cluster without users: whether it is new, or replaces one whose data is lost. */
  founding(): Promise<Founding>;
  /** The sum of the memory accounts. */
  readonly heldBytes: number;
  readonly memory: MemoryBudget;
  /**
   * Serves the RPC protocol on an in-process stream. Returns null if the server is at its connection limit or
   * is stopping.
   */
  accept(stream: ConnectionStream): AcceptedConnection | null;
  /** Applies the replicated settings of a `redis.conf`. */
  configureRedis(settings: RedisSettings): Promise<void>;
  /** Applies the others, and opens its ports. Call it at most once. */
  serveRedis(settings: RedisSettings, snapshots: Snapshots): Promise<void>;
  redisHost(): RedisHost;
  /** Only for a Raft server without keys and without other members. */
  directLoad(): DirectLoad;
  /** Makes this server the only member of a new cluster, without the checks of `kvraft recover`. */
  recover(): Promise<void>;
  /** The version of the last change of a key, plus the number of changes of function libraries. It is still available after `stop`. */
  readonly version: number;
  /** Whether a restore has begun and not ended. */
  readonly isHalfRestored: boolean;
  /** The cluster version. */
  readonly release: number;
  /** The users and roles, as far as this server has applied the log. */
  readonly access: AccessView;
  /** Transfers leadership, finishes the requests in flight and closes everything. */
  stop(): Promise<void>;
}

/** A server whose data directory is open. */
export interface OpenServer extends Omit<RunningServer, 'recover'> {
  /**
   * True for a Raft server of generation 0 that has never received a log entry, so no other server depends on its data.
   */
  readonly isBlank: boolean;
  /** Sets the function that is called whenever the server stops hearing its leader. */
  whenLeaderless(callback: () => void): void;
  /** True as long as the server has never had a key, and has not been open to applications. */
  readonly isUnused: boolean;
  /**
   * What the server is waiting for according to its joiner. If empty, the status uses the replica's
   * own reason.
   */
  waiting: string;
  /** All known and candidate addresses of the other members. */
  readonly others: readonly Address[];
}
