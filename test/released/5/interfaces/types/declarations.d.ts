// same: 0-9
export interface TokenOptions extends CallOptions {
  readonly ttl?: number;
  readonly label?: string;
}
// same: 11-11
export interface TokenInfo {
  readonly id: string;
  readonly ttl: number | null;
  readonly label: string | null;
  readonly createdAt: number | null;
  readonly lastUsedAt: number | null;
}
// same: 13-18
export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];
export interface QuotaOptions extends CallOptions {
  readonly keys?: number;
  readonly bytes?: number;
  readonly requests?: number;
  readonly evict?: EvictionPolicy;
}
// same: 20-20
export interface EvictionInfo {
  readonly policy: EvictionPolicy;
  readonly evictable: {
    readonly keys: number;
    readonly bytes: number;
  };
  readonly evicted: number;
}
export interface QuotaInfo {
  readonly prefix: Bytes;
  readonly keys: QuotaUse;
  readonly bytes: QuotaUse;
  readonly requests: number | null;
  readonly isCounted: boolean;
  readonly eviction?: EvictionInfo;
}
// same: 22-22
export interface SettingInfo {
  readonly name: string;
  readonly value: number;
  readonly source: 'cluster' | 'configuration' | 'default';
  readonly default: number;
  readonly unit: 'ms' | 'bytes' | 'keys' | 'count';
  readonly description: string;
  readonly safeMax?: number;
}
// same: 24-103
export interface Heartbeat extends Envelope {
  readonly type: 'Heartbeat';
  readonly leaderCommit: number;
  readonly readRound: number;
  readonly isSilent?: boolean;
  readonly isLease?: true;
}
// same: 105-115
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
// same: 117-169
export declare const EVICTION_POLICIES: readonly [
  'volatile-lru',
  'volatile-lfu',
  'volatile-random',
  'volatile-ttl',
  'allkeys-lru',
  'allkeys-lfu',
  'allkeys-random',
];
// same: 170-177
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
  readonly auditLog?: AuditInput;
}
export interface ServerStatus {
  readonly id: number;
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly keys: number;
  readonly pid: number;
  readonly clusterId: string;
  readonly formerClusterIds?: readonly string[];
  readonly stateHash: string;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  readonly members: readonly number[];
  readonly version: number;
  readonly logBytes: number;
  readonly walBytesOnDisk: number;
  readonly unflushedBytes: number;
  readonly connections: number;
  readonly sessions: number;
  readonly listeners: readonly ListenerStatus[];
  readonly rssBytes: number;
  readonly diskFreeBytes?: number | null;
  readonly diskSpace?: SpaceLevel;
  readonly spaceRemedy?: SpaceRemedy;
  readonly pinnedByBackup?: PinnedSpace;
  readonly lowResources?: readonly LowResource[];
  readonly requestMemoryShortage?: RequestMemoryShortage;
  readonly memoryShortage?: MemoryShortage;
  readonly connectedServers?: readonly number[];
  readonly refusesNewData?: boolean;
  readonly alarms?: readonly Alarm[];
  readonly recentRefusals?: readonly RecentRefusal[];
  readonly integrity?: IntegrityStatus;
  readonly clones?: readonly RefusedClone[];
  readonly health?: HealthStatus;
  readonly failures?: readonly Failure[];
  readonly failedLogins?: readonly FailedLogin[];
  readonly nearlyUsedQuotas?: readonly NearlyUsedQuota[];
  readonly importedDatabases?: readonly number[];
  readonly closed?: string;
  readonly isFirstStart?: boolean;
  readonly awaitsRestore?: true;
  readonly rotations?: readonly Rotation[];
  readonly uptimeMs: number;
  readonly refusal: string;
  readonly waiting: string;
  readonly program?: string;
  readonly release?: number;
  readonly upgrade?: string;
  readonly migrating?: boolean;
  readonly clockSkewMs?: number | null;
  readonly lastBackupAt?: number | null;
  readonly backupLagMs?: number | null;
  readonly backupRestorableAt?: number | null;
  readonly backupReport?: BackupReport;
  readonly restoredFrom?: RestoreOrigin;
  readonly backupSchedule?: BackupSchedule | null;
  readonly places?: readonly KnownAddress[];
  readonly arePlacesReplicated?: boolean;
  readonly differences?: readonly string[];
  readonly configuredSettings?: ConfiguredSettings;
  readonly isDraining?: boolean;
  readonly tls?: TlsStatus;
}
// same: 180-180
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
  evict: (bytesMax: number) => void;
}
// same: 182-183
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
  };
}
// same: 185-221
export type SpaceRemedy = 'delete' | 'add-space';
export interface PinnedSpace {
  readonly ageMs: number;
  readonly bytes: number;
}
export interface LowResource extends Usage {
  readonly resource: Resource;
}
export interface RequestMemoryShortage {
  readonly ownBytes: number;
  readonly allowedBytes: number;
  readonly isSet: boolean;
}
export interface MemoryShortage {
  readonly bytesMax: number;
  readonly neededBytes: number;
}
// same: 222-223
export interface IntegrityStatus {
  readonly damage: string;
  readonly isQuarantined: boolean;
  readonly verdict?: VerdictKind;
  readonly fatalRequest?: FatalRequest;
  readonly lacksSpaceToCatchUp?: boolean;
  readonly repairObstacle: string;
  readonly lastRepair: {
    readonly at: number;
    readonly damage: string;
  } | null;
  readonly lastScrubAt: number | null;
  readonly scrubbedBytes: number;
  readonly confirmedIndex: number;
  readonly disputedIndex: number | null;
}
export interface RefusedClone extends ProcessLocation {
  readonly id: number;
  readonly original: ProcessLocation | null;
}
export interface HealthStatus {
  readonly slowdown: Slowdown | 'disk-hung' | null;
  readonly syncMs: number;
  readonly pausedPercent: number;
  readonly uncommittedMs: number;
  readonly isCommitStalled: boolean;
  readonly applyLagMs: number;
  readonly followers: readonly FollowerHealth[];
  readonly handover: {
    readonly reason: Impairment;
    readonly ageMs: number;
  } | null;
}
export interface Failure {
  readonly task: string;
  readonly peer?: number;
  readonly cause: string;
  readonly count: number;
}
export interface FailedLogin {
  readonly user: string;
  readonly address: string;
  readonly count: number;
}
// same: 225-225
export type Rotation = 'secret' | 'ca';
export interface BackupReport {
  readonly period?:
    | {
        readonly fromMs: number;
        readonly location: string;
      }
    | undefined;
  readonly garbage?:
    | {
        readonly objects: number;
        readonly cause: string;
      }
    | undefined;
  readonly verification?:
    | {
        readonly everyMs: number;
        readonly triedAtMs: number;
        readonly passedAtMs: number | null;
        readonly failure: string;
      }
    | undefined;
}
export interface RestoreOrigin {
  readonly clusterId: string;
  readonly atMs: number;
}
// same: 226-227
export type ConfiguredSettings = Readonly<Record<string, number | string | boolean | null>>;
// same: 228-228
export interface CoreState<M = unknown> {
  readonly log: RaftLog;
  term: number;
  votedFor: MemberId;
  durableVote: {
    readonly term: number;
    readonly votedFor: MemberId;
  };
  commitIndex: number;
  appliedIndex: number;
  persistedIndex: number;
  unstableIndex: number;
  pendingSnapshot: SnapshotMeta | null;
  uncommittedBytes: number;
  appendsDue: boolean;
  logFault: LogFault | null;
  messages: M[];
  messagesAfterAppend: M[];
  readStates: ReadState[];
  snapshotsWanted: MemberId[];
  readonly id: MemberId;
  readonly config: LogTuning;
  readonly role: Role;
  readonly leaderId: MemberId;
  readonly peers: Iterable<Progress>;
  peer: (member: MemberId) => Progress | undefined;
  sendAppend: (
    to: MemberId,
    prevIndex: number,
    prevTerm: number,
    entries: readonly Entry2[],
    commitIndex: number,
  ) => void;
  answerAppend: (to: MemberId, success: boolean, index: number, hintIndex: number, hintTerm: number) => void;
  propose: (data: Uint8Array, stampMs: number) => number | 'overloaded';
  appendOwn: (type: EntryType, data: Uint8Array, stampMs: number) => number;
  append: (entry: Entry2) => void;
  truncateFrom: (index: number) => void;
  commitTo: (index: number) => void;
  restore: (snapshot: SnapshotMeta) => void;
}
// same: 230-230
export interface LogFault {
  readonly kind: 'stale' | 'diverged';
  readonly reason: string;
}
// same: 231-231
export interface LogStorage {
  termAt: (index: number) => number | undefined;
  read: (from: number, to: number, bytesMax: number) => Entry2[];
}
// same: 232-242
export type Resource = (typeof RESOURCES)[number];
export interface Usage {
  readonly used: number;
  readonly limit: number;
}
export type VerdictKind = (typeof KINDS)[number];
export interface FatalRequest extends LoggedRequest {
  readonly cause: string;
}
export interface ProcessLocation {
  readonly address: string;
  readonly pid: number;
}
export type Slowdown = 'disk-stalled' | 'throttled' | 'disk-slow';
export interface FollowerHealth {
  readonly id: number;
  readonly lagMs: number;
  readonly condition: 'ok' | 'lagging' | 'silent';
}
export type Impairment = Exclude<Defect, 'none'> | Slowdown | 'entries-lost' | 'forwards-lost';
// same: 243-245
export interface RaftLog {
  attach: (storage: LogStorage, baseIndex: number, baseTerm: number) => void;
  readonly firstIndex: number;
  readonly evictedIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly lastStampMs: number;
  readonly bytes: number;
  termAt: (index: number) => number | undefined;
  slice: (from: number, to: number) => Entry2[];
  sliceWithin: (from: number, countMax: number, bytesMax: number) => Entry2[];
  bytesOfTerm: (term: number, from: number, to: number) => number;
  append: (entry: Entry2) => void;
  truncateFrom: (index: number) => void;
  compact: (index: number) => void;
  evict: (indexMax: number, bytesMax: number) => void;
  reset: (index: number, term: number, stampMs: number) => void;
  lastWithTermAtMost: (
    index: number,
    term: number,
  ) => {
    index: number;
    term: number;
  };
  indexFromEnd: (bytes: number) => number;
}
// same: 247-252
export declare const RESOURCES: readonly [
  'inodes',
  'memory',
  'map',
  'files',
  'connections',
  'buffers',
  'sessions',
  'leases',
  'watches',
  'scans',
];
export declare const KINDS: readonly ['cloned', 'diverged', 'stale', 'damaged'];
export interface LoggedRequest {
  readonly position: RequestPosition;
  readonly command: string;
  readonly key?: string;
  readonly script?: string;
  readonly user?: string;
}
export type Defect = (typeof DEFECTS)[number];
// same: 253-254
export type RequestPosition = string;
export declare const DEFECTS: readonly [
  'none',
  'damaged',
  'certificate-expired',
  'disk-unwritable',
  'quarantined',
];
