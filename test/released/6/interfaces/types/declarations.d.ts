// same: 0-8
export interface RoleOptions extends CallOptions, Grants {
  readonly backup?: boolean;
  readonly deny?: readonly string[];
  readonly allow?: readonly string[];
  readonly rules?: readonly Bytes[];
}
// same: 10-12
export interface UserInfo {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
  readonly acceptsAnyPassword?: true;
  readonly isOff?: true;
  readonly tokens: readonly TokenInfo[];
}
export interface RoleInfo extends Required<Grants> {
  readonly name: string;
  readonly ranges?: readonly RangeInfo[];
  readonly backup?: true;
  readonly deny?: readonly string[];
  readonly allow?: readonly string[];
  readonly rules?: readonly Bytes[];
  readonly renamed?: readonly string[];
}
// same: 15-19
export interface QuotaOptions extends CallOptions {
  readonly keys?: number;
  readonly bytes?: number;
  readonly requests?: number;
  readonly evict?: EvictionPolicy;
  readonly history?: boolean;
}
// same: 21-22
export interface QuotaInfo {
  readonly prefix: Bytes;
  readonly keys: QuotaUse;
  readonly bytes: QuotaUse;
  readonly requests: number | null;
  readonly isCounted: boolean;
  readonly eviction?: EvictionInfo;
  readonly history?: false;
}
// same: 24-117
export interface RawNode extends CoreNode<Message> {
  readonly votedFor: MemberId;
  readonly hearsLeader: boolean;
  readonly lostIndex: number;
  readonly patience: {
    readonly elapsed: number;
    readonly ticks: number;
  };
  readonly restTicks: number;
  readonly transferee: MemberId;
  confState: () => ConfState;
  confStateAt: (index: number) => ConfState;
  progress: () => readonly PeerProgress[];
  applyHeartbeats: () => Message[];
  signsOfLife: () => Message[];
  tick: (mayCampaign?: boolean) => void;
  step: (message: Message) => void;
  campaign: () => void;
  propose: (data: Uint8Array, stampMs: number) => number | Refusal;
  proposeConfChange: (change: ConfChange, stampMs: number) => number | Refusal;
  readIndex: (
    context: number,
    options?: {
      from?: MemberId;
      minIndex?: number;
      stampMs?: number;
      leaseNowMs?: number | undefined;
    },
  ) => boolean;
  confirmsAlone: (leaseNowMs?: number) => boolean;
  transferLeadership: (to: MemberId) => boolean;
  reportSyncTicks: (ticks: number) => void;
  suspendIdleMode: (isOn: boolean) => void;
  stepDown: () => void;
  forgetLeader: () => void;
  shortenFirstTimeout: (ticks: number) => void;
  hasReady: () => boolean;
  ready: () => Ready;
  persisted: (seq: number) => void;
  compact: (index: number) => void;
}
// same: 119-180
export interface ConfigInput {
  readonly path?: string;
  readonly servers: readonly EitherCase<ServerInput>[];
  readonly engine?: EngineName;
  readonly monitors?: readonly EitherCase<MonitorInput>[];
  readonly pingIntervalMs?: number;
  readonly deadPings?: number;
  readonly bind?: string;
  readonly httpHosts?: readonly string[];
  readonly publicMetrics?: boolean;
  readonly dialect?: TextDialectName;
  readonly requestTimeoutMs?: number;
  readonly keyBytesMax?: number;
  readonly valueBytesMax?: number;
  readonly connectionsMax?: number;
  readonly clientThreads?: number;
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly diskStallMsMax?: number;
  readonly leaseReads?: boolean;
  readonly memoryBytesMax?: number;
  readonly logBytesMax?: number;
  readonly unflushedBytesMax?: number;
  readonly uncommittedBytesMax?: number;
  readonly historyMsMax?: number;
  readonly historyBytesMax?: number;
  readonly etcdCompacts?: boolean;
  readonly etcdMemberPrefix?: string;
  readonly redisMasterName?: string;
  readonly publicSentinel?: boolean;
  readonly redisVersion?: string;
  readonly redisAnnounce?: readonly string[];
  readonly sentinelAnnounce?: readonly string[];
  readonly scrubIntervalMs?: number;
  readonly founding?: 'majority' | 'all';
  readonly finishUpgrade?: 'automatic' | 'manual';
  readonly tls?: TlsInput;
  readonly clusterSecretFile?: string;
  readonly clusterSecret?: string;
  readonly clusterSecretRequired?: boolean;
  readonly initialUsersFile?: string;
  readonly replicationTls?: Pick<TlsInput, 'cert' | 'key' | 'ca'>;
  readonly legacyAccess?: LegacyAccessInput;
  readonly auditLog?: AuditInput;
}
export interface ServerStatus
  extends
    ReplicationFields,
    HealthFields,
    ResourceFields,
    MemoryFields,
    RequestFields,
    SpaceFields,
    UpgradeFields,
    StoreFields,
    IntegrityFields,
    CloneFields,
    RedisFields,
    ClockFields,
    BackupFields,
    QuotaFields,
    ConfigurationFields,
    TlsFields,
    AccessFields,
    LegacyFields,
    ExposureFields,
    TaskFields,
    ProcessFields {}
// same: 183-183
export interface CoreNode<M = unknown> {
  readonly logFault: LogFault | null;
  readonly id: MemberId;
  readonly term: number;
  readonly role: Role;
  readonly leaderId: MemberId;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly persistedIndex: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly lastStampMs: number;
  readonly logBytes: number;
  readonly uncommittedBytes: number;
  readonly pendingSnapshotIndex: number;
  termAt: (index: number) => number | undefined;
  entries: (from: number, to: number) => readonly Entry2[];
  entriesWithin: (from: number, countMax: number, bytesMax: number) => readonly Entry2[];
  indexFromEnd: (bytes: number) => number;
  readonly hearsLeader: boolean;
  readonly restTicks: number;
  confStateAt: (index: number) => ConfState;
  progress: () => readonly FollowerProgress[];
  step: (message: M | InstallSnapshot) => void;
  propose: (data: Uint8Array, stampMs: number) => number | Refusal;
  readIndex: (
    context: number,
    asker: {
      readonly from: MemberId;
      readonly minIndex: number;
      readonly stampMs: number;
      readonly leaseNowMs?: number | undefined;
    },
  ) => boolean;
  confirmsAlone: (_leaseNowMs?: number) => boolean;
  forgetLeader: () => void;
  reportUnreachable: (to: MemberId) => void;
  snapshotStarted: (to: MemberId, index: number) => void;
  snapshotFailed: (to: MemberId) => void;
  sendCommit: (to: MemberId) => number;
  hasReady: () => boolean;
  ready: () => Ready<M>;
  persisted: (seq: number) => void;
  applied: (index: number) => void;
  compact: (index: number) => void;
  evict: (bytesMax: number, unappliedBytesMax?: number) => void;
}
// same: 185-186
export interface InitialLog {
  readonly hardState: HardState;
  readonly baseIndex: number;
  readonly baseTerm: number;
  readonly entries: readonly Entry2[];
  readonly appliedIndex: number;
  readonly appliedStampMs?: number;
  readonly stored?: {
    readonly storage: LogStorage;
    readonly baseIndex: number;
    readonly baseTerm: number;
    readonly changes?: readonly Entry2[];
  };
}
// same: 188-196
// same: 198-198
// same: 197-197
// same: 199-221
export interface LegacyAccessInput {
  readonly protocols?: readonly string[];
  readonly plaintext?: boolean;
  readonly addresses?: readonly string[];
  readonly hostname?: boolean;
  readonly redisTls?: {
    readonly port: number;
    readonly cert: string;
    readonly key: string;
    readonly ca?: string;
  };
}
// same: 222-222
export interface ReplicationFields {
  readonly id: number;
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly clusterId: string;
  readonly formerClusterIds?: readonly string[];
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  readonly members: readonly number[];
  readonly connectedServers?: readonly number[];
  readonly refusal: string;
  readonly waiting: string;
}
export interface HealthFields {
  readonly health?: HealthStatus;
}
export interface ResourceFields {
  readonly lowResources?: readonly LowResource[];
  readonly requestMemoryShortage?: RequestMemoryShortage;
  readonly memoryShortage?: MemoryShortage;
}
export interface MemoryFields {
  readonly memory?: MemoryUse;
}
export interface RequestFields {
  readonly connections: number;
  readonly listeners: readonly ListenerStatus[];
  readonly recentRefusals?: readonly RecentRefusal[];
}
export interface SpaceFields {
  readonly diskFreeBytes?: number | null;
  readonly diskSpace?: SpaceLevel;
  readonly spaceRemedy?: SpaceRemedy;
  readonly diskUse?: DiskUse;
  readonly pinnedByBackup?: PinnedSpace;
  readonly refusesNewData?: boolean;
  readonly alarms?: readonly Alarm[];
}
export interface UpgradeFields {
  readonly program?: string;
  readonly release?: number;
  readonly upgrade?: string;
  readonly migrating?: boolean;
}
export interface StoreFields {
  readonly keys: number;
  readonly version: number;
  readonly sessions: number;
  readonly logBytes: number;
  readonly walBytesOnDisk: number;
  readonly unflushedBytes: number;
}
export interface IntegrityFields {
  readonly stateHash: string;
  readonly integrity?: IntegrityStatus;
}
export interface CloneFields {
  readonly clones?: readonly RefusedClone[];
}
export interface RedisFields {
  readonly importedDatabases?: readonly number[];
  readonly importer?: ImporterReport & {
    readonly ageMs: number;
  };
  readonly redisDatabases?: number;
  readonly redisFlushes?: readonly Flush[];
}
export interface ClockFields {
  readonly clockSkewMs?: number | null;
}
export interface BackupFields {
  readonly lastBackupAt?: number | null;
  readonly backupLagMs?: number | null;
  readonly backupRestorableAt?: number | null;
  readonly backupSchedule?: BackupSchedule | null;
  readonly backupReport?: BackupReport;
  readonly restoredFrom?: RestoreOrigin;
  readonly awaitsRestore?: true;
}
export interface QuotaFields {
  readonly nearlyUsedQuotas?: readonly NearlyUsedQuota[];
  readonly cacheBytesOnDiskMax?: number;
  readonly diskLimitedCaches?: readonly Cache[];
}
export interface ConfigurationFields {
  readonly places?: readonly KnownAddress[];
  readonly arePlacesReplicated?: boolean;
  readonly differences?: readonly string[];
  readonly configFile?: string;
  readonly configuredSettings?: ConfiguredSettings;
  readonly ignoredSettings?: readonly string[];
}
export interface TlsFields {
  readonly tls?: TlsStatus;
}
export interface AccessFields {
  readonly closed?: string;
  readonly keepsAuthentication?: true;
  readonly failedLogins?: readonly FailedLogin[];
  readonly isFirstStart?: boolean;
  readonly rotations?: readonly Rotation[];
}
export interface LegacyFields {
  readonly legacy?: LegacyStatus;
}
export interface ExposureFields {
  readonly openPorts?: readonly OpenPort[];
}
export interface TaskFields {
  readonly failures?: readonly Failure[];
}
export interface ProcessFields {
  readonly pid: number;
  readonly rssBytes: number;
  readonly uptimeMs: number;
  readonly isDraining?: boolean;
}
// same: 245-259
// same: 234-234
// same: 227-229
export interface MemoryUse {
  readonly limitBytes: number;
  readonly anonymousBytes: number;
  readonly accounts: Readonly<Record<string, number>>;
  readonly unaccountedBytes: number;
}
// same: 223-223
// same: 231-231
// same: 224-225
export interface DiskUse {
  readonly ownBytes: number;
  readonly otherBytes: number;
  readonly cacheBytes: number;
}
// same: 226-226
// same: 230-230
// same: 232-233
export interface ImporterReport {
  readonly state: (typeof IMPORTER_STATES)[number];
  readonly fault: string;
}
export interface Flush {
  readonly versionBefore: number;
  readonly timeMs: number;
  readonly database: number | null;
  readonly keys: number;
  readonly user: string;
}
// same: 241-241
// same: 239-240
export interface NearlyUsedQuota {
  readonly prefix: string;
  readonly unit: 'keys' | 'bytes';
  readonly used: number;
  readonly limit: number;
  readonly evicts?: true;
}
export interface Cache {
  readonly prefix: string;
  readonly limits: QuotaLimits;
}
// same: 242-244
// same: 236-236
// same: 238-238
export interface LegacyStatus {
  readonly isAdmitted: boolean;
  readonly isOpen: boolean;
  readonly clients: readonly LegacyClient[];
}
export interface OpenPort {
  readonly kind: 'clients' | 'peers' | 'redis.conf';
  readonly port: number;
}
// same: 235-235
// same: 272-278
// same: 266-266
export interface FollowerHealth {
  readonly id: number;
  readonly lagMs: number;
  readonly condition: 'ok' | 'lagging' | 'silent';
  readonly needsSnapshot?: true;
}
// same: 268-268
// same: 262-262
// same: 261-261
// same: 260-260
// same: 263-265
export declare const IMPORTER_STATES: readonly ['working', 'blocked', 'ended'];
export interface QuotaLimits {
  readonly keys?: number | undefined;
  readonly bytes?: number | undefined;
  readonly requests?: number | undefined;
  readonly evict?: EvictionPolicy | undefined;
  readonly history?: boolean | undefined;
}
export interface ServerEntry {
  readonly at: ServerEndpoints | null;
  readonly to?: ServerEndpoints;
  readonly copy?: true;
  readonly voting?: {
    readonly replicasMin: number;
  };
}
// same: 270-271
export interface LegacyClient {
  readonly address: string;
  readonly protocol: string;
  readonly reason: LegacyReason;
  readonly user?: string;
  readonly isRefused: boolean;
  readonly agoMs: number;
}
// same: 284-284
// same: 282-282
// same: 279-281
// same: 283-283
export type LegacyReason = 'plaintext' | 'anonymous' | 'shared-user';
// same: 286-286
// same: 285-285
