import { databasePrefix } from '../../api/redis/request.ts';
import type { Alarm } from '../../api/access-change.ts';
import type { ConnectionUsage } from '../listeners/tls-usage.ts';
import type { RefusedClone } from '../../replication/net/clone-check.ts';
import type { ServerEntry } from '../../replication/replica/log/envelope.ts';
import type { HealthStatus } from '../../replication/replica/fitness/health.ts';
import type { Verdict, VerdictKind } from '../../replication/replica/integrity/verdicts.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { FailedLogin } from '../service/access/failed-logins.ts';
import type { Principal } from '../service/access/principal.ts';
import type { RecentRefusal } from '../service/refusals.ts';
import type { Failure } from '../../common/failure-log.ts';
import type { FatalRequest } from '../../common/fatal-request.ts';
import type { SpaceLevel } from '../../common/state-machine.ts';
import type { Validity } from '../../common/tls/key-files.ts';
import type { BackupSchedule } from '../../state/backup/restore.ts';
import { withTexts, type BackupReport, type RestoreOrigin } from '../../api/backup-notes.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { SpaceRemedy } from '../../replication/replica/space/space-reserve.ts';
import type { PinnedSpace } from '../../replication/store/store.ts';
import type { Rotation } from '../security/key-store.ts';
import type { ConfiguredSettings } from './configured-settings.ts';
import type { LowResource, MemoryShortage, RequestMemoryShortage } from './resources.ts';

/** The status of one client port. */
export interface ListenerStatus {
  /** The listener's name as in `listen`: the dialect for the text protocol, otherwise the protocol. */
  readonly name: string;
  readonly port: number;
  readonly connections: number;
}

export interface TlsStatus {
  readonly mode: TlsMode;
  /** Absent before version 0.4.0. */
  readonly certificates?: readonly Validity[];
  /** Present while the client ports accept both TLS and plaintext. */
  readonly clients?: Readonly<Record<'tls' | 'plaintext', ConnectionUsage>>;
}

/** The `repairObstacle` of a lagging server that no longer needs to discard its data. */
export const HAS_SPACE_AGAIN = 'its disk has enough space again';

/** The `repairObstacle` of a lagging server whose snapshot would fit without the data that `--rebuild` has moved aside. */
export const OLD_COPIES_TAKE_SPACE = 'the files from before its rebuild take the space';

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

/** A limit of a storage quota that is more than 90% used by keys that it cannot evict. The prefix has one character per byte. */
export interface NearlyUsedQuota {
  readonly prefix: string;
  readonly unit: 'keys' | 'bytes';
  readonly used: number;
  readonly limit: number;
}

/** A server's current address and the target of its pending addition or move. */
export interface KnownAddress extends ServerEntry {
  readonly id: number;
}

/** The status that a server reports. Indexes refer to log entries, and ids are those in the configuration. */
export interface ServerStatus {
  readonly id: number;
  readonly role: string;
  readonly term: number;
  /** Null while no leader is known. */
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly keys: number;
  readonly pid: number;
  readonly clusterId: string;
  /** The clusters that this one has replaced through `kvraft recover`, oldest first. Absent if there are none. */
  readonly formerClusterIds?: readonly string[];
  /** A digest of the state at `lastApplied`. Servers with the same `lastApplied` have the same digest. */
  readonly stateHash: string;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** The ids of all members, including earlier incarnations of rebuilt servers: 65536 × generation + server id. */
  readonly members: readonly number[];
  readonly version: number;
  readonly logBytes: number;
  readonly walBytesOnDisk: number;
  readonly unflushedBytes: number;
  /** The number of client connections on all listeners. */
  readonly connections: number;
  /** The number of sessions in the whole cluster, held by typed clients and by servers. */
  readonly sessions: number;
  readonly listeners: readonly ListenerStatus[];
  readonly rssBytes: number;
  /** Free space on the data disk, or null if the system does not report it. Absent before version 0.2.0. */
  readonly diskFreeBytes?: number | null;
  /** How the free space compares with the server's reserve (see docs/operations.md). Absent before version 0.4.0. */
  readonly diskSpace?: SpaceLevel;
  /** Absent while the space is ample, and before version 0.5.0. */
  readonly spaceRemedy?: SpaceRemedy;
  /** Present while a backup reads this server's state. */
  readonly pinnedByBackup?: PinnedSpace;
  /** The resources that are more than 90% used. Absent before version 0.5.0. */
  readonly lowResources?: readonly LowResource[];
  readonly requestMemoryShortage?: RequestMemoryShortage;
  /** Present if the server can use less memory than it needs. */
  readonly memoryShortage?: MemoryShortage;
  /** The other servers to which this one has a connection. Absent before version 0.5.0. */
  readonly connectedServers?: readonly number[];
  /** True while the cluster refuses writes that add data, because too few servers have space. Absent before version 0.4.0. */
  readonly refusesNewData?: boolean;
  /** The alarms that etcd clients have activated. Absent before version 0.4.0. */
  readonly alarms?: readonly Alarm[];
  /** The limits that requests to this server have exceeded in the last ten minutes. Absent before version 0.4.0. */
  readonly recentRefusals?: readonly RecentRefusal[];
  /** Absent before version 0.4.0. */
  readonly integrity?: IntegrityStatus;
  /** The clones of other members that this server refuses. Absent before version 0.5.0. */
  readonly clones?: readonly RefusedClone[];
  /** Absent before version 0.5.0. */
  readonly health?: HealthStatus;
  /** The listeners and background tasks that keep failing. Absent before version 0.5.0. */
  readonly failures?: readonly Failure[];
  /** The clients that keep failing to log in. Absent before version 0.5.0. */
  readonly failedLogins?: readonly FailedLogin[];
  /** Absent before version 0.4.0. */
  readonly nearlyUsedQuotas?: readonly NearlyUsedQuota[];
  /** The Redis databases that a live import keeps read-only. Absent before version 0.4.0. */
  readonly importedDatabases?: readonly number[];
  /** Why the server refuses clients until authentication is enabled, or empty. Absent before version 0.4.0. */
  readonly closed?: string;
  /** Present in a secure Raft cluster: whether this server's files may found a cluster that is open at once. */
  readonly isFirstStart?: boolean;
  /** Present while a cluster that was founded again refuses applications, until a backup is restored. */
  readonly awaitsRestore?: true;
  /** Present in a secure Raft cluster while the server trusts an old and a new secret or CA. */
  readonly rotations?: readonly Rotation[];
  readonly uptimeMs: number;
  /**
   * Why the disk is not accepting writes, or empty if it is. While this server is the leader, such writes are rejected.
   */
  readonly refusal: string;
  /** What must happen before this server can serve, or before the next view can start. Empty if nothing is blocking. */
  readonly waiting: string;
  /** The kvraft version that the server runs. Absent before version 0.2.0. */
  readonly program?: string;
  /** The cluster version, as applied by this server (see docs/upgrading.md). Absent means 1. */
  readonly release?: number;
  /**
   * What the cluster is waiting for before it upgrades to the newest release that this server supports. Empty
   * once it has.
   */
  readonly upgrade?: string;
  /** Whether records of an earlier release are still being migrated to the current format. */
  readonly migrating?: boolean;
  /**
   * How far this server's wall clock is ahead of the cluster's clock; negative if it is behind. Null while that is unknown, as without
   * a leader. Absent before version 0.4.0.
   */
  readonly clockSkewMs?: number | null;
  /** When the cluster's last backup was taken, as Unix time in milliseconds, or null. Absent before version 0.3.0. */
  readonly lastBackupAt?: number | null;
  /** See `backupLagMs`. Absent before version 0.4.0. */
  readonly backupLagMs?: number | null;
  /**
   * The Unix time in milliseconds up to which the continuous backup has confirmed that every write can be restored. Null without
   * one, and until its first snapshot is complete. Absent before version 0.5.0.
   */
  readonly backupRestorableAt?: number | null;
  /** What the backup commands have reported. Absent if nothing, and before version 0.5.0. */
  readonly backupReport?: BackupReport;
  /** Absent unless a full restore has filled the cluster at cluster version 5 or later. */
  readonly restoredFrom?: RestoreOrigin;
  /** The last backup that `kvraft backup --every` has taken, or null. Absent before version 0.4.0. */
  readonly backupSchedule?: BackupSchedule | null;
  /** The addresses of all servers, as known to this server. */
  readonly places?: readonly KnownAddress[];
  /** True if all servers use the replicated addresses; false if each uses its own configuration. */
  readonly arePlacesReplicated?: boolean;
  /** One message for each server whose address in this server's configuration differs from the cluster's record. */
  readonly differences?: readonly string[];
  /** The cluster-wide settings that this server takes from its configuration. Absent before version 0.5.0. */
  readonly configuredSettings?: ConfiguredSettings;
  /** True in a terminating Kubernetes pod that still serves. Otherwise absent. */
  readonly isDraining?: boolean;
  /** Absent without TLS, and before version 0.3.0. */
  readonly tls?: TlsStatus;
}

/** Whether the server is one from `kvraft init --secure`, which joins by itself when it is empty. */
export const isOfSecureCluster = ({ isFirstStart, tls }: ServerStatus): boolean =>
  isFirstStart !== undefined && tls !== undefined;

/** The time since the last moment that the continuous backup has confirmed as restorable, or else since its start. Null without one. */
export const backupLagMs = (
  { archived, epochMs }: Pick<KvStateMachine, 'archived' | 'epochMs'>,
  logTimeMs: number,
): number | null =>
  archived === null
    ? null
    : Math.max(0, logTimeMs + (epochMs ?? 0) - (archived.timeMs || archived.startedMs));

/** A scheduled backup can be late by its interval, within these bounds, because it takes time and may be retried. */
const BACKUP_DELAY_MS_MIN = 120_000;
const BACKUP_DELAY_MS_MAX = 2 * 3_600_000;

/** The wall-clock time after which the next scheduled backup is overdue. */
export const backupDueAt = ({ takenAtMs, everyMs }: BackupSchedule): number =>
  takenAtMs + everyMs + Math.min(Math.max(everyMs, BACKUP_DELAY_MS_MIN), BACKUP_DELAY_MS_MAX);

/** The threshold of the alert in deploy/alerts.yaml. */
const QUOTA_SHARE_MAX = 0.9;

export const nearlyUsedQuotas = ({ quotas }: Pick<KvStateMachine, 'quotas'>): NearlyUsedQuota[] =>
  [...quotas].flatMap(({ prefix, limits, used, eviction }) =>
    (['keys', 'bytes'] as const).flatMap((unit) => {
      const limit = limits[unit] ?? Infinity;
      const kept = used[unit] - (eviction?.evictable[unit] ?? 0);
      return kept > QUOTA_SHARE_MAX * limit ? { prefix, unit, used: kept, limit } : [];
    }),
  );

/** A server, or a monitor, as `kvraft status --json` prints it. `reason` says why one that accepts connections is down. */
export type StatusRow<Status = ServerStatus> =
  | { readonly id: number; readonly up: false; readonly reason?: string }
  | ({ readonly up: true } & Status);

/** Describes why a member returned no status. `what` is `server` or `monitor`. */
export function absenceOf(
  what: string,
  row: { readonly id: number; readonly reason?: string; readonly refused?: true },
): string {
  const state = row.refused ? 'refused the connection' : 'is not responding';
  return `${what} ${row.id} ${state}${row.reason === undefined ? '' : `: ${row.reason}`}`;
}

/**
 * Only administrators see the addresses of clients and the state hash. Comparing the hash before and after a write lets a user
 * test guesses of any key and value. The description of damage can name a key. Other users see only the quotas and databases
 * of keys that they can read.
 */
export const visibleStatus = <S extends ServerStatus>(
  status: S,
  { enforcedPermissions: permissions }: Pick<Principal, 'enforcedPermissions'>,
): S =>
  permissions === null || permissions.mayAll('manage')
    ? status
    : {
        ...status,
        stateHash: '',
        ...withoutCauses(status),
        ...(status.backupReport && {
          backupReport: withTexts(status.backupReport, (text) => text && '(hidden)'),
        }),
        ...(status.failedLogins && { failedLogins: [] }),
        ...(status.tls && { tls: withoutClients(status.tls) }),
        ...(status.nearlyUsedQuotas && {
          nearlyUsedQuotas: status.nearlyUsedQuotas.filter(({ prefix }) => permissions.mayReadSome(prefix)),
        }),
        ...(status.importedDatabases && {
          importedDatabases: status.importedDatabases.filter((index) =>
            permissions.mayReadSome(databasePrefix(index)),
          ),
        }),
        ...(status.integrity && { integrity: withoutDetails(status.integrity) }),
      };

export const visibleMonitor = <S extends MonitorStatus>(
  status: S,
  { enforcedPermissions: permissions }: Pick<Principal, 'enforcedPermissions'>,
): S =>
  permissions === null || permissions.mayAll('manage') ? status : { ...status, ...withoutCauses(status) };

/** The cause of a failure can name files, users and the addresses of clients. */
const withoutCauses = ({ failures }: Pick<ServerStatus, 'failures'>): Pick<ServerStatus, 'failures'> =>
  failures === undefined ? {} : { failures: failures.map((failure) => ({ ...failure, cause: '' })) };

const withoutClients = ({ mode, certificates = [] }: TlsStatus): TlsStatus => ({ mode, certificates });

const HIDDEN_DAMAGE = 'only administrators see the details';

const withoutDetails = (integrity: IntegrityStatus): IntegrityStatus => ({
  ...integrity,
  damage: integrity.damage && HIDDEN_DAMAGE,
  ...(integrity.fatalRequest && {
    fatalRequest: { position: integrity.fatalRequest.position, command: HIDDEN_DAMAGE, cause: 'fails' },
  }),
  lastRepair: integrity.lastRepair && { ...integrity.lastRepair, damage: HIDDEN_DAMAGE },
});

/** The status that a monitor reports. Ids are those in the configuration. */
export interface MonitorStatus {
  readonly id: number;
  /** The monitor's role in the Raft group of the monitors. */
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly clusterId: string;
  /**
   * The ids of all members, including earlier incarnations of rebuilt monitors: 65536 × generation + 64000 +
   * monitor id.
   */
  readonly members: readonly number[];
  /** The number of the current view, 0 before the first. */
  readonly view: number;
  readonly primary: number | null;
  readonly backup: number | null;
  readonly acknowledged: boolean;
  readonly inSync: boolean;
  /** Why this monitor does not vote. Absent if it does. */
  readonly verdict?: Verdict;
  /** As in `ServerStatus`. */
  readonly clones?: readonly RefusedClone[];
  /** Why the next view cannot start, as known to the leading monitor. Empty if nothing is blocking. */
  readonly waiting: string;
  readonly pid: number;
  readonly uptimeMs: number;
  /** As in `ServerStatus`. The monitors upgrade their group independently of the servers. */
  readonly program?: string;
  readonly release?: number;
  readonly upgrade?: string;
  readonly failures?: readonly Failure[];
  readonly tls?: TlsStatus;
}
