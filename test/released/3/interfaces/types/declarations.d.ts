// same: 0-29
export interface BatchResult {
  readonly versions: readonly (number | null)[];
  readonly values: readonly (bigint | null)[];
}
// same: 31-35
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
  status: (options?: CallOptions) => Promise<ClusterStatus>;
  close: () => Promise<void>;
}
// same: 37-41
export type TryLockResult<T> =
  | {
      readonly acquired: true;
      readonly value: T;
    }
  | {
      readonly acquired: false;
      readonly value?: undefined;
    };
// same: 42-43
export interface RegistrationEvents {
  lost: [reason: KvraftError];
  registered: [];
  error: [error: Error];
}
export interface Registration extends EventEmitter<RegistrationEvents>, AsyncDisposable {
  readonly isRegistered: boolean;
  deregister: () => Promise<void>;
}
// same: 44-47
export interface ConnectOptions {
  readonly servers: string | readonly (string | ServerAddress)[];
  readonly name?: string;
  readonly signal?: AbortSignal;
  readonly clusterId?: string;
  readonly connectTimeout?: number;
  readonly timeout?: number;
  readonly learnServers?: boolean;
  readonly tls?: TlsFiles;
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
  readonly credentials?: () => Credentials | Promise<Credentials>;
  readonly logger?: Logger;
}
// same: 49-61
export interface WatchOptions {
  readonly prefix?: Bytes;
  readonly key?: Bytes;
  readonly fromVersion?: number;
  readonly previous?: boolean;
  readonly signal?: AbortSignal;
}
export type BatchOperation =
  | ({
      readonly op: 'put';
      readonly key: Bytes;
      readonly value: Bytes;
    } & Lifetime &
      Flags &
      PutCondition)
  | {
      readonly op: 'append';
      readonly key: Bytes;
      readonly value: Bytes;
    }
  | {
      readonly op: 'increment';
      readonly key: Bytes;
      readonly by?: number;
      readonly ttl?: number;
    }
  | {
      readonly op: 'delete';
      readonly key: Bytes;
      readonly ifVersion?: number;
    }
  | {
      readonly op: 'check';
      readonly key: Bytes;
      readonly version: number | null;
    };
// same: 64-67
export type CollectionType = (typeof collectionTypes)[number];
// same: 68-70
export interface KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly version: number;
  readonly ttl: number | null;
  readonly flags: number;
  readonly collection?: CollectionType;
}
export interface StoredValue {
  readonly value: Uint8Array;
  readonly flags: number;
  readonly collection?: CollectionType;
  string: () => string;
  toString: () => string;
  json: <T = unknown>() => T;
}
// same: 73-109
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
// same: 111-122
export interface OpenReplicaOptions<Result> {
  readonly id: number;
  readonly servers: readonly ReplicaAddress[];
  readonly dataDir: string;
  readonly stateMachine: StateMachine<Result>;
  readonly rebuild?: boolean;
  readonly logger?: Logger;
  readonly requestTimeoutMs?: number;
  readonly electionTimeoutMs?: number;
  readonly logBytesMax?: number;
  readonly tls?: Required<TlsFiles> & {
    readonly mode?: TlsMode;
  };
  readonly clusterSecretFile?: string;
  readonly clusterSecret?: string;
  readonly clusterSecretRequired?: boolean;
}
// same: 124-131
export interface TestCluster {
  readonly size: number;
  client: ({ servers, ...options }?: TestClientOptions) => Promise<Client>;
  redisUrl: (server?: number) => Promise<string>;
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
// same: 133-169
export declare const errorCodes: readonly [
  'INVALID_ARGUMENT',
  'INVALID_CONFIG',
  'TIMEOUT',
  'NOT_LEADER',
  'OVERLOADED',
  'NO_SPACE',
  'QUOTA_EXCEEDED',
  'STOPPED',
  'RESTORING',
  'SESSION_EXPIRED',
  'WRONG_CLUSTER',
  'WRONG_INCARNATION',
  'DATA_LOCKED',
  'LOG_DAMAGED',
  'STORE_DAMAGED',
  'PROTOCOL',
  'UNREACHABLE',
  'UNSUPPORTED_VERSION',
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'VERSION_MISMATCH',
  'EXISTS',
  'NOT_FOUND',
  'NOT_A_NUMBER',
  'WRONG_TYPE',
  'TOO_LARGE',
  'FENCED',
  'LEASE_LOST',
  'LOCK_LOST',
  'COMPACTED',
  'SNAPSHOT_EXPIRED',
  'ABORTED',
  'CLOSED',
  'INTERNAL',
];
export declare const collectionTypes: readonly ['hash', 'list', 'set', 'zset', 'stream'];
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
  readonly logBytesMax?: number;
  readonly unflushedBytesMax?: number;
  readonly uncommittedBytesMax?: number;
  readonly historyMsMax?: number;
  readonly historyBytesMax?: number;
  readonly etcdCompacts?: boolean;
  readonly redisMasterName?: string;
  readonly founding?: 'majority' | 'all';
  readonly finishUpgrade?: 'automatic' | 'manual';
  readonly tls?: TlsInput;
  readonly clusterSecretFile?: string;
  readonly clusterSecret?: string;
  readonly clusterSecretRequired?: boolean;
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
  readonly uptimeMs: number;
  readonly refusal: string;
  readonly waiting: string;
  readonly program?: string;
  readonly release?: number;
  readonly upgrade?: string;
  readonly migrating?: boolean;
  readonly lastBackupAt?: number | null;
  readonly places?: readonly KnownAddress[];
  readonly arePlacesReplicated?: boolean;
  readonly differences?: readonly string[];
  readonly tls?: TlsStatus;
}
// same: 173-178
export type TlsMode = (typeof tlsModes)[number];
// same: 179-205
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
  readonly dialect?: TextDialectName;
  readonly listen?: readonly string[];
}
// same: 207-209
export interface TlsInput {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  readonly clientCertAuth?: boolean;
  readonly mode?: 'allow' | 'prefer' | 'require';
}
// same: 211-212
export interface KnownAddress extends ServerEntry {
  readonly id: number;
}
export interface TlsStatus {
  readonly mode: TlsMode;
  readonly clients?: Readonly<Record<'tls' | 'plaintext', ConnectionUsage>>;
}
// same: 214-216
export declare const tlsModes: readonly ['allow', 'prefer', 'require'];
// same: 217-225
export interface ServerEntry {
  readonly at: ServerEndpoints | null;
  readonly to?: ServerEndpoints;
  readonly copy?: true;
}
export interface ConnectionUsage {
  readonly open: number;
  readonly total: number;
  readonly last: {
    readonly agoMs: number;
    readonly address: string;
  } | null;
}
// same: 227-228
export interface Progress {
  readonly member: MemberId;
  state: ProgressState;
  matchIndex: number;
  nextIndex: number;
  probeSent: boolean;
  snapshotIndex: number;
  recentActive: boolean;
  sentCommitIndex: number;
  readonly paused: boolean;
  readonly isActive: boolean;
  forgetContact: () => void;
  beat: () => void;
  takeBeat: () => boolean;
  readonly stuck: boolean;
  becomeProbe: () => void;
  becomeReplicate: () => void;
  becomeSnapshot: () => void;
  sent: (lastIndex: number, bytes: number) => void;
  update: (index: number) => boolean;
}
// same: 230-233
export interface ServerEndpoints {
  readonly host: string;
  readonly logPort: number;
  readonly clients: readonly string[];
}
// same: 235-235
