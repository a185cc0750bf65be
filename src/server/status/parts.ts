import type { Problem } from '../../api/http/problems.ts';
import type { Reply } from '../../api/replies.ts';
import type { Clock } from '../../base/clock.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import type { FatalRequest } from '../../common/fatal-request.ts';
import type { ExceptionLog } from '../../common/guard.ts';
import type { MemoryAccount } from '../../common/memory-account.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { TcpTransport } from '../../replication/net/tcp-transport.ts';
import type { VerdictKind } from '../../replication/replica/integrity/verdicts.ts';
import type { Replica } from '../../replication/replica/replica.ts';
import type { Store } from '../../storage/store/store.ts';
import type { Wal } from '../../storage/wal/wal-types.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { ClusterConfig } from '../config/config.ts';
import type { Admission } from '../listeners/admission.ts';
import type { TlsUsage } from '../listeners/tls-usage.ts';
import type { AuditLog } from '../security/audit-log.ts';
import type { KeyStore } from '../security/key-store.ts';
import type { OpenPort } from '../security/reach.ts';
import type { Activity } from '../service/activity/activity.ts';
import type { RedisService } from '../service/redis/redis-service.ts';
import type { Gate } from '../service/access/gate.ts';
import type { ClockCheck } from './clock-check.ts';
import type { KnownAddress } from './member-status.ts';

/** The components of a server from which the subsystems read their status and metrics. */
export interface ServerParts {
  readonly config: ClusterConfig;
  readonly clock: Clock;
  readonly logger: Pick<FailureLog, 'current' | 'ignored'>;
  readonly exceptions: Pick<ExceptionLog, 'count'>;
  readonly replica: Replica<Reply>;
  readonly machine: KvStateMachine;
  readonly wal: Wal;
  readonly store: Store;
  readonly transport: Pick<TcpTransport, 'counters' | 'dropped' | 'connected' | 'refusedClones'>;
  readonly admission: Admission;
  readonly service: {
    readonly activity: Pick<Activity, 'counts' | 'keysRead'>;
    readonly gate: Pick<Gate, 'refusals' | 'legacy'>;
    readonly memory: Pick<MemoryAccount, 'bytes'>;
    readonly redis: RedisService;
    readonly watch: { readonly count: number };
    readonly logTimeMs: number;
  };
  readonly tls: Tls | null;
  readonly keys: Pick<KeyStore, 'rotations'>;
  readonly audit: Pick<AuditLog, 'lost'> | null;
  readonly clockCheck: Pick<ClockCheck, 'skewMs'>;
  /** The monotonic time at which the server was opened. */
  readonly startedMs: number;
  readonly stateFileBytesMax: number;
  readonly isDraining?: (() => boolean) | undefined;
  // The directories of the remaining components are above this one.
  readonly server: {
    readonly waiting: string;
    readonly isSeekingPrimary: boolean;
    readonly replicasExpected?: number | undefined;
    readonly replicaPriority?: number | undefined;
    readonly openPorts: readonly OpenPort[];
  };
  readonly opening: {
    readonly awaitedUsers: string;
    readonly awaitsRestore: boolean;
    readonly whyAuthenticationStays: string;
    readonly isSecureCluster: boolean;
    readonly isFirstStart: boolean;
  };
  readonly directory: {
    readonly servers: readonly { readonly id: number }[];
    readonly addresses: readonly KnownAddress[];
    readonly isReplicated: boolean;
    readonly differences: readonly string[];
  };
  readonly diagnostics: {
    readonly diskFreeBytes: number | null;
    diskUse(): DiskUse | undefined;
    readonly inodes: Usage | null;
    readonly stateFileBytes: number;
    readonly problems: { read(): readonly Problem[] };
  };
  readonly listeners: { readonly tlsUsage: TlsUsage | null; status(): readonly ListenerStatus[] };
  readonly integrity: { status(): IntegrityStatus };
}

export interface DiskUse {
  /** The size of the server's log and state. */
  readonly ownBytes: number;
  /** What all other files take on the same file system. */
  readonly otherBytes: number;
  /** The size of the keys and values that the largest cache can evict. */
  readonly cacheBytes: number;
}

export interface Usage {
  readonly used: number;
  readonly limit: number;
}

/** The status of one client port. */
export interface ListenerStatus {
  /** The listener's name as in `listen`: the dialect for the text protocol, otherwise the protocol. */
  readonly name: string;
  readonly port: number;
  readonly connections: number;
}

/** What a server knows about damage to its data (see docs/operations.md). Times are Unix times in milliseconds. */
export interface IntegrityStatus {
  /** The damage that awaits repair, or empty. */
  readonly damage: string;
  /** Whether the server refuses requests because of the damage. */
  readonly isQuarantined: boolean;
  /** The reason for the quarantine. Only a `damaged` server still votes. */
  readonly verdict?: VerdictKind;
  /** Set if the damage is a request that the server cannot apply. Its files are then intact. */
  readonly fatalRequest?: FatalRequest;
  /** True while a snapshot or the log does not fit beside the server's outdated state. It then rebuilds itself as after damage. */
  readonly lacksSpaceToCatchUp?: boolean;
  /** Why the server cannot repair itself yet, or empty. */
  readonly repairObstacle: string;
  readonly lastRepair: { readonly at: number; readonly damage: string } | null;
  /** When a scrub last verified all files, or null if none has since the server started. */
  readonly lastScrubAt: number | null;
  readonly scrubbedBytes: number;
  /** The last index at which a majority of the servers had this server's state hash. */
  readonly confirmedIndex: number;
  /** An index at which another server has a different state hash and no majority agrees, or null. */
  readonly disputedIndex: number | null;
}
