// same: 0-8
export interface RoleOptions extends CallOptions, Grants {
  readonly backup?: boolean;
  readonly deny?: readonly string[];
}
// same: 10-13
export interface RoleInfo extends Required<Grants> {
  readonly name: string;
  readonly ranges?: readonly RangeInfo[];
  readonly backup?: true;
  readonly deny?: readonly string[];
}
// same: 15-22
export interface SettingInfo {
  readonly name: string;
  readonly value: number;
  readonly default: number;
  readonly unit: 'ms' | 'bytes' | 'keys' | 'count';
  readonly description: string;
}
export interface Settings {
  list: (options?: CallOptions) => Promise<SettingInfo[]>;
  set: (name: string, value: number, options?: CallOptions) => Promise<void>;
  reset: (name: string, options?: CallOptions) => Promise<void>;
}
// same: 23-25
export interface KeyChange {
  readonly version: number;
  readonly type: 'put' | 'delete' | 'expire' | 'flush';
  readonly ago: number;
  readonly value: StoredValue | null;
  readonly previous: StoredValue | null;
  readonly previousTtl?: number;
}
// same: 27-35
export interface Client extends EventEmitter<ClientEvents>, AsyncDisposable {
  readonly clusterId: string;
  readonly keyBytesMax: number;
  put: (key: Bytes, value: Bytes, options?: PutOptions) => Promise<WriteResult>;
  append: (key: Bytes, value: Bytes, options?: WriteOptions) => Promise<WriteResult>;
  cas: (key: Bytes, version: number, value: Bytes, options?: CasOptions) => Promise<WriteResult>;
  delete: (key: Bytes, options?: DeleteOptions) => Promise<DeleteResult>;
  deletePrefix: (prefix: Bytes, options?: WriteOptions) => Promise<DeletePrefixResult>;
  increment: (key: Bytes, by?: number, options?: IncrementOptions) => Promise<IncrementResult>;
  getset: (key: Bytes, value: Bytes, options?: WriteOptions) => Promise<GetsetResult>;
  touch: (key: Bytes, ttl: number | null, options?: WriteOptions) => Promise<Entry | null>;
  batch: (operations: readonly BatchOperation[], options?: WriteOptions) => Promise<BatchResult>;
  get: (key: Bytes, options?: ReadOptions) => Promise<Entry | null>;
  getMany: (keys: readonly Bytes[], options?: ReadOptions) => Promise<(Entry | null)[]>;
  range: (options?: RangeOptions) => Range;
  keys: (options?: RangeOptions) => Range<KeyEntry>;
  history: (key: Bytes, options?: HistoryOptions) => Promise<KeyChange[]>;
  watch: (options?: WatchOptions) => Watch;
  live: (prefix: Bytes, options?: CallOptions) => Promise<LiveMap>;
  lease: (options?: LeaseOptions) => Promise<Lease>;
  lock: <T>(name: Bytes, options: LockOptions, run: (lock: HeldLock) => T | Promise<T>) => Promise<T>;
  tryLock: <T>(
    name: Bytes,
    options: LockOptions,
    run: (lock: HeldLock) => T | Promise<T>,
  ) => Promise<TryLockResult<T>>;
  register: (key: Bytes, value: Bytes, options?: LeaseOptions) => Promise<Registration>;
  election: (name: Bytes, options?: ElectionOptions) => Election;
  putHash: (key: Bytes, value: Bytes, options?: WriteOptions) => Promise<PutHashResult>;
  readonly access: Access;
  readonly quotas: Quotas;
  readonly settings: Settings;
  status: (options?: CallOptions) => Promise<ClusterStatus>;
  close: () => Promise<void>;
}
// same: 37-53
export type Moment =
  | number
  | Date
  | {
      readonly ago: number;
    };
// same: 55-74
export interface KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly version: number;
  readonly ttl: number | null;
  readonly pastTtl?: number;
  readonly flags: number;
  readonly collection?: CollectionType;
}
// same: 76-82
export type ServerAloneOptions = Pick<CreateServerOptions, 'dataDir' | 'logger' | 'signal'> & {
  readonly sentinel?: boolean;
};
// same: 84-113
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
    },
  ) => boolean;
  transferLeadership: (to: MemberId) => boolean;
  stepDown: () => void;
  forgetLeader: () => void;
  hasReady: () => boolean;
  ready: () => Ready;
  persisted: (seq: number) => void;
  compact: (index: number) => void;
}
// same: 115-135
export interface TestCluster {
  readonly size: number;
  client: ({ servers, ...options }?: TestClientOptions) => Promise<Client>;
  redisUrl: (server?: number) => Promise<string>;
  sentinelUrl: (server?: number) => Promise<string>;
  leader: () => Promise<number>;
  founded: () => Promise<void>;
  isUp: (server: number) => boolean;
  crash: (server: number) => void;
  restart: (server: number) => void;
  pause: (server: number, durationMs: number) => void;
  partition: (...groups: readonly (readonly number[])[]) => void;
  heal: () => void;
  close: () => Promise<void>;
  [Symbol.asyncDispose]: () => Promise<void>;
}
export declare const TestCluster: {
  new (size: number, seed: number, hasSentinels?: boolean, electionTimeoutMs?: number): TestCluster;
};
export interface TestClusterOptions {
  readonly servers?: number;
  readonly sentinel?: boolean;
  readonly electionTimeoutMs?: number;
}
// same: 139-154
export interface KvraftSessionStore extends Store {
  get: (id: string, callback: Callback<SessionData | null>) => void;
  set: (id: string, session: SessionData, callback?: Callback) => void;
  destroy: (id: string, callback?: Callback) => void;
  touch: (id: string, session: SessionData, callback?: () => void) => void;
  all: (
    callback: Callback<
      (SessionData & {
        id?: string;
      })[]
    >,
  ) => void;
  length: (callback: Callback<number>) => void;
  clear: (callback?: Callback) => void;
  createSession: (...[request, data]: Parameters<Store['createSession']>) => Loaded;
}
// same: 156-175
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
  readonly memoryBytesMax?: number;
  readonly logBytesMax?: number;
  readonly unflushedBytesMax?: number;
  readonly uncommittedBytesMax?: number;
  readonly historyMsMax?: number;
  readonly historyBytesMax?: number;
  readonly etcdCompacts?: boolean;
  readonly etcdMemberPrefix?: string;
  readonly redisMasterName?: string;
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
  readonly refusesNewData?: boolean;
  readonly alarms?: readonly Alarm[];
  readonly recentRefusals?: readonly RecentRefusal[];
  readonly integrity?: IntegrityStatus;
  readonly nearlyUsedQuotas?: readonly NearlyUsedQuota[];
  readonly importedDatabases?: readonly number[];
  readonly closed?: string;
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
  readonly backupSchedule?: BackupSchedule | null;
  readonly places?: readonly KnownAddress[];
  readonly arePlacesReplicated?: boolean;
  readonly differences?: readonly string[];
  readonly isDraining?: boolean;
  readonly tls?: TlsStatus;
}
// same: 178-211
export interface ServerInput {
  readonly id: number;
  readonly hostname?: string;
  readonly bind?: string;
  readonly clientPort: number;
  readonly logPort: number;
  readonly rpcPort?: number;
  readonly memcachedPort?: number;
  readonly httpPort?: number;
  readonly etcdPort?: number;
  readonly redisPort?: number;
  readonly sentinelPort?: number;
  readonly dialect?: TextDialectName;
  readonly listen?: readonly string[];
}
// same: 213-218
export type SpaceLevel = (typeof SPACE_LEVELS)[number];
export interface Alarm {
  readonly type: 'NOSPACE' | 'CORRUPT';
  readonly member: number;
}
export interface RecentRefusal {
  readonly limit: string;
  readonly ageMs: number;
  readonly remedy: string;
}
export interface IntegrityStatus {
  readonly damage: string;
  readonly isQuarantined: boolean;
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
export interface NearlyUsedQuota {
  readonly prefix: string;
  readonly unit: 'keys' | 'bytes';
  readonly used: number;
  readonly limit: number;
}
export interface BackupSchedule {
  readonly takenAtMs: number;
  readonly everyMs: number;
}
// same: 219-219
export interface TlsStatus {
  readonly mode: TlsMode;
  readonly certificates?: readonly Validity[];
  readonly clients?: Readonly<Record<'tls' | 'plaintext', ConnectionUsage>>;
}
// same: 221-233
export declare const SPACE_LEVELS: readonly ['ample', 'short', 'nearly-full'];
// same: 234-234
export interface Validity {
  readonly file: 'cert' | 'ca';
  readonly validFromMs: number;
  readonly validToMs: number;
}
// same: 235-244
