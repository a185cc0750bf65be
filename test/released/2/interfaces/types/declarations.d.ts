import type { RateLimiterStoreAbstract } from 'rate-limiter-flexible';
import type { RateLimiterRes } from 'rate-limiter-flexible';
import type { ClientRateLimitInfo } from 'express-rate-limit';
import type { Options } from 'express-rate-limit';
import type { SessionData } from 'express-session';
import type { Store } from 'express-session';
// same: 0-0
export interface Grants {
  readonly read?: readonly Bytes[];
  readonly write?: readonly Bytes[];
  readonly manage?: readonly Bytes[];
}
export interface UserOptions extends CallOptions {
  readonly password?: string | null;
  readonly roles?: readonly string[];
  readonly ifAbsent?: true;
  readonly ifPresent?: true;
}
export interface RoleOptions extends CallOptions, Grants {}
export interface TokenOptions extends CallOptions {
  readonly ttl?: number;
}
export interface NewToken {
  readonly id: string;
  readonly token: string;
}
export interface TokenInfo {
  readonly id: string;
  readonly ttl: number | null;
}
export interface UserInfo {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
  readonly tokens: readonly TokenInfo[];
}
export interface RoleInfo extends Required<Grants> {
  readonly name: string;
  readonly ranges?: readonly RangeInfo[];
}
export interface RangeInfo {
  readonly right: 'read' | 'write' | 'both';
  readonly start: Bytes;
  readonly end: Bytes | null;
}
export interface UnnamedClients {
  readonly address: string;
  readonly connections: number;
}
export interface AccessInfo {
  readonly isOn: boolean;
  readonly user: string | null;
  readonly users: readonly UserInfo[];
  readonly roles: readonly RoleInfo[];
  readonly unnamed: readonly UnnamedClients[];
}
export interface Access {
  list: (options?: CallOptions) => Promise<AccessInfo>;
  setUser: (name: string, options?: UserOptions) => Promise<void>;
  removeUser: (name: string, options?: CallOptions) => Promise<void>;
  setRole: (name: string, grants: RoleOptions) => Promise<void>;
  removeRole: (name: string, options?: CallOptions) => Promise<void>;
  createToken: (user: string, options?: TokenOptions) => Promise<NewToken>;
  removeToken: (id: string, options?: CallOptions) => Promise<void>;
  enable: (options?: CallOptions) => Promise<void>;
  disable: (options?: CallOptions) => Promise<void>;
}
export interface QuotaOptions extends CallOptions {
  readonly keys?: number;
  readonly bytes?: number;
  readonly requests?: number;
}
export interface QuotaUse {
  readonly used: number;
  readonly max: number | null;
}
export interface QuotaInfo {
  readonly prefix: Bytes;
  readonly keys: QuotaUse;
  readonly bytes: QuotaUse;
  readonly requests: number | null;
  readonly isCounted: boolean;
}
export interface Quotas {
  list: (options?: CallOptions) => Promise<QuotaInfo[]>;
  set: (prefix: Bytes, options: QuotaOptions) => Promise<void>;
  remove: (prefix: Bytes, options?: CallOptions) => Promise<void>;
}
// same: 1-1
export interface IncrementResult extends WriteResult {
  readonly value: bigint;
}
export interface GetsetResult extends WriteResult {
  readonly previous: StoredValue | null;
}
export interface KeyChange {
  readonly version: number;
  readonly type: 'put' | 'delete' | 'expire' | 'flush';
  readonly ago: number;
  readonly value: StoredValue | null;
  readonly previous: StoredValue | null;
}
// same: 2-3
export interface DeletePrefixResult {
  readonly deleted: number;
}
// same: 4-4
export type WatchEvent =
  | ({
      readonly type: 'put';
      readonly previous?: StoredValue | null;
    } & Entry)
  | {
      readonly type: 'delete' | 'expire';
      readonly key: string;
      readonly keyBytes: Uint8Array;
      readonly version: number;
      readonly previous?: StoredValue | null;
    }
  | {
      readonly type: 'flush';
      readonly key?: undefined;
      readonly keyBytes?: undefined;
      readonly version: number;
    };
// same: 6-6
export interface Range<Item = Entry> extends AsyncIterable<Item>, AsyncDisposable {
  readonly version: Promise<number>;
  readonly isPartial: boolean;
}
// same: 8-9
export interface Client extends EventEmitter<ClientEvents>, AsyncDisposable {
  readonly clusterId: string;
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
  election: (name: Bytes, options?: ElectionOptions) => Election;
  putHash: (key: Bytes, value: Bytes, options?: WriteOptions) => Promise<PutHashResult>;
  readonly access: Access;
  readonly quotas: Quotas;
  status: (options?: CallOptions) => Promise<ClusterStatus>;
  close: () => Promise<void>;
}
// same: 11-17
export type LiveChange =
  | {
      readonly type: 'put';
      readonly key: string;
      readonly entry: Entry;
      readonly former: Entry | null;
    }
  | {
      readonly type: 'delete';
      readonly key: string;
      readonly entry: null;
      readonly former: Entry;
    };
export interface LiveEvents {
  change: [change: LiveChange];
  error: [error: Error];
}
export interface LiveMap extends EventEmitter<LiveEvents>, ReadonlyMap<string, Entry>, AsyncDisposable {
  readonly version: number;
  get: (key: Bytes) => Entry | undefined;
  has: (key: Bytes) => boolean;
}
// same: 18-18
export interface ConnectOptions {
  readonly servers: string | readonly (string | ServerAddress)[];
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
// same: 20-20
export interface ReadOptions extends CallOptions {
  readonly consistency?: 'linearizable' | 'stale';
  readonly at?: Moment;
}
export type Moment =
  | number
  | {
      readonly ago: number;
    };
export interface HistoryOptions extends CallOptions {
  readonly limit?: number;
  readonly beforeVersion?: number;
}
// same: 22-27
export interface IncrementOptions extends WriteOptions {
  readonly ttl?: number;
}
// same: 28-28
export type RangeOptions = RangeSelection & {
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly consistency?: 'linearizable' | 'stale';
  readonly at?: Moment;
  readonly signal?: AbortSignal;
  readonly timeout?: number;
};
export interface WatchOptions {
  readonly prefix?: Bytes;
  readonly fromVersion?: number;
  readonly previous?: boolean;
  readonly signal?: AbortSignal;
}
// same: 31-37
export interface Entry extends KeyEntry, StoredValue {}
export interface KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly version: number;
  readonly ttl: number | null;
  readonly flags: number;
}
export interface StoredValue {
  readonly value: Uint8Array;
  readonly flags: number;
  string: () => string;
  json: <T = unknown>() => T;
}
export type Credentials =
  | {
      readonly user: string;
      readonly password: string;
    }
  | {
      readonly token: string;
    };
export interface ClientEvents {
  connect: [server: ConnectedServer];
  disconnect: [error: KvraftError];
  leader: [id: number | null];
  retry: [error: KvraftError];
}
export interface ConnectedServer extends ServerAddress {
  readonly id: number;
}
// same: 39-39
export declare function createServer(
  options?: CreateServerOptions | ServerAloneOptions,
): Promise<EmbeddedServer>;
// same: 41-41
export type ServerAloneOptions = Pick<CreateServerOptions, 'dataDir' | 'logger' | 'signal'>;
export type EmbeddedClientOptions = Pick<
  ConnectOptions,
  'signal' | 'timeout' | 'connectTimeout' | 'logger' | 'user' | 'password' | 'token' | 'credentials'
>;
// same: 43-58
export interface AppendEntriesResponse extends Envelope {
  readonly type: 'AppendEntriesResponse';
  readonly success: boolean;
  readonly index: number;
  readonly hintIndex: number;
  readonly hintTerm: number;
  readonly syncMs?: number;
  readonly isWatched?: boolean;
}
export interface Heartbeat extends Envelope {
  readonly type: 'Heartbeat';
  readonly leaderCommit: number;
  readonly readRound: number;
  readonly isSilent?: boolean;
}
// same: 61-71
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
// same: 73-73
export interface PeerProgress extends FollowerProgress {
  readonly nextIndex: number;
  readonly isLearner: boolean;
}
export interface Ready<M = Message> {
  readonly seq: number;
  readonly softState: SoftState | null;
  readonly hardState: HardState | null;
  readonly snapshot: SnapshotMeta | null;
  readonly entries: readonly Entry2[];
  readonly mustSync: boolean;
  readonly messages: readonly M[];
  readonly messagesAfterAppend: readonly M[];
  readonly committedEntries: readonly Entry2[];
  readonly readStates: readonly ReadState[];
  readonly snapshotsWanted: readonly MemberId[];
}
// same: 76-77
export interface InitialState extends InitialLog {
  readonly confState: ConfState;
}
// same: 79-80
export interface Tuning extends LogTuning {
  readonly electionTicks: number;
  readonly restTicks?: number;
}
// same: 82-84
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
  readonly tls?: Required<TlsFiles>;
  readonly clusterSecretFile?: string;
  readonly clusterSecret?: string;
  readonly clusterSecretRequired?: boolean;
}
export interface ReplicaAddress {
  readonly id: number;
  readonly host?: string;
  readonly port: number;
  readonly bind?: string;
}
// same: 87-92
export interface TestClientOptions extends Pick<
  ConnectOptions,
  'signal' | 'timeout' | 'connectTimeout' | 'logger' | 'user' | 'password' | 'token' | 'credentials'
> {
  readonly servers?: readonly number[];
}
// same: 94-101
export interface OperationResult {
  readonly status: ResultStatus;
  readonly value?: Text;
  readonly version?: number;
  readonly ttlMs?: number;
  readonly results?: readonly OperationResult[];
  readonly held?: boolean;
}
// same: 103-106
export interface KeyvKvraft extends EventEmitter {
  readonly opts: StoreOptions;
  namespace?: string | undefined;
  get: <Value>(key: string) => Promise<Value | undefined>;
  getMany: <Value>(keys: string[]) => Promise<(Value | undefined)[]>;
  has: (key: string) => Promise<boolean>;
  hasMany: (keys: string[]) => Promise<boolean[]>;
  set: (key: string, value: unknown, ttl?: number) => Promise<boolean>;
  setMany: (
    entries: {
      key: string;
      value: unknown;
      ttl?: number;
    }[],
  ) => Promise<void>;
  delete: (key: string) => Promise<boolean>;
  deleteMany: (keys: string[]) => Promise<boolean>;
  readonly capabilities: undefined;
  clear: () => Promise<void>;
  iterator: <Value>(namespace?: string) => AsyncGenerator<[string, Value | undefined], void>;
  disconnect: () => Promise<void>;
}
// same: 108-111
export interface KvraftSessionOptions {
  readonly prefix?: string;
  readonly ttl?: number;
}
export interface KvraftSessionStore extends Store {
  get: (id: string, callback: Callback<SessionData | null>) => void;
  set: (id: string, session: SessionData, callback?: Callback) => void;
  destroy: (id: string, callback?: Callback) => void;
  touch: (id: string, session: SessionData, callback?: () => void) => void;
  all: (callback: Callback<SessionData[]>) => void;
  length: (callback: Callback<number>) => void;
  clear: (callback?: Callback) => void;
  createSession: (...[request, data]: Parameters<Store['createSession']>) => Loaded;
}
export declare const KvraftSessionStore: {
  new (client: Client, { prefix, ttl }?: KvraftSessionOptions): KvraftSessionStore;
};
export interface KvraftRateLimitOptions {
  readonly prefix?: string;
}
export interface KvraftRateLimitStore {
  readonly localKeys: false;
  readonly prefix: string;
  init: ({ windowMs }: Options) => void;
  get: (key: string) => Promise<ClientRateLimitInfo | undefined>;
  increment: (key: string) => Promise<ClientRateLimitInfo>;
  decrement: (key: string) => Promise<void>;
  resetKey: (key: string) => Promise<void>;
  resetAll: () => Promise<void>;
}
export declare const KvraftRateLimitStore: {
  new (client: Client, { prefix }?: KvraftRateLimitOptions): KvraftRateLimitStore;
};
export interface RateLimiterKvraftOptions extends StoreOptions2 {
  readonly storeClient: Client;
}
export interface RateLimiterKvraft extends StoreLimiter {
  _upsert: (key: string, points: number, durationMs: number, isSet: boolean) => Promise<Count>;
  _get: (key: string) => Promise<Count | null>;
  _delete: (key: string) => Promise<boolean>;
  _getRateLimiterRes: (_key: string, changed: number, { count, msLeft }: Count) => RateLimiterRes;
}
export declare const RateLimiterKvraft: { new (options: RateLimiterKvraftOptions): RateLimiterKvraft };
export interface NextCacheOptions {
  readonly prefix?: string;
  readonly ttl?: number;
  readonly onError?: (error: Error) => void;
}
export interface NextCacheHandler {
  get: (key: string, context?: GetContext) => Promise<CachedValue | null>;
  set: (key: string, value: Value | null, context?: SetContext) => Promise<void>;
  revalidateTag: (
    tags: string | readonly string[],
    durations?: {
      readonly expire?: number;
    },
  ) => Promise<void>;
  resetRequestCache: () => void;
}
export declare function createCacheHandler(
  client: ClientSource,
  options?: NextCacheOptions,
): new (context: Context2) => NextCacheHandler;
export interface NextUseCacheHandler {
  get: (cacheKey: string, softTags: string[]) => Promise<UseCacheEntry | undefined>;
  set: (cacheKey: string, pendingEntry: Promise<UseCacheEntry>) => Promise<void>;
  refreshTags: () => Promise<void>;
  getExpiration: (tags: string[]) => Promise<number>;
  updateTags: (
    tags: string[],
    durations?: {
      expire?: number;
    },
  ) => Promise<void>;
}
export declare function createUseCacheHandler(
  client: ClientSource,
  options?: NextCacheOptions,
): NextUseCacheHandler;
// same: 112-113
// same: 119-119
// same: 114-116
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
  readonly places?: readonly KnownPlace[];
  readonly arePlacesReplicated?: boolean;
  readonly differences?: readonly string[];
}
// same: 121-121
export interface CoreNode<M = unknown> {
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
}
export declare const CoreNode: { new <M = unknown>(state: CoreState<M>): CoreNode<M> };
export interface FollowerProgress {
  readonly member: MemberId;
  readonly state: ProgressState;
  readonly matchIndex: number;
  readonly recentActive: boolean;
}
export interface InitialLog {
  readonly hardState: HardState;
  readonly baseIndex: number;
  readonly baseTerm: number;
  readonly entries: readonly Entry2[];
  readonly appliedIndex: number;
  readonly appliedStampMs?: number;
}
export interface LogTuning {
  readonly heartbeatTicks: number;
  readonly appendEntriesMax: number;
  readonly appendBytesMax: number;
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  readonly uncommittedBytesMax: number;
  readonly committedBytesMax: number;
}
// same: 123-124
export interface KeyResult {
  readonly key: Text;
  readonly keys: readonly Text[];
  readonly verdict: Verdict;
  readonly operations: readonly number[];
  readonly order: readonly number[];
  readonly states: () => readonly string[];
  readonly blocked?: Blocked;
}
// same: 126-130
export interface KeyInvocation {
  readonly kind: OperationKind;
  readonly value?: Text;
  readonly version?: number;
  readonly ttlMs?: number;
  readonly when?: Condition;
  readonly by?: Text;
  readonly initial?: Text;
  readonly ops?: readonly KeyInvocation[];
  readonly conditions?: readonly KeyCondition[];
  readonly ifHeld?: readonly Invocation[];
  readonly otherwise?: readonly Invocation[];
}
// same: 132-135
export type Callback<T = void> = (error: unknown, value?: T) => void;
export type Loaded = ReturnType<Store['createSession']>;
export type StoreOptions2 = ConstructorParameters<typeof RateLimiterStoreAbstract>[0];
export declare const StoreLimiter: typeof RateLimiterStoreAbstract;
export type StoreLimiter = RateLimiterStoreAbstract;
export interface Count {
  readonly count: number;
  readonly msLeft: number | null;
}
export interface GetContext {
  readonly kind?: string;
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
}
export interface CachedValue {
  readonly lastModified: number;
  readonly value: Value | null;
  readonly cacheControl?: Lifetime2;
}
export interface Value {
  readonly kind?: string;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
}
export interface SetContext {
  readonly tags?: readonly string[];
  readonly fetchCache?: boolean;
  readonly cacheControl?: Lifetime2;
}
export type ClientSource = Client | (() => Promise<Client>);
export interface Context2 {
  readonly fs?: {
    readFileSync: (path: string, encoding: 'utf8') => string;
  };
  readonly serverDistDir?: string;
}
export interface UseCacheEntry {
  value: ReadableStream<Uint8Array>;
  tags: string[];
  stale: number;
  timestamp: number;
  expire: number;
  revalidate: number;
}
// same: 136-136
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
  readonly dialect?: TextDialectName;
  readonly listen?: readonly string[];
}
export type EngineName = 'raft' | 'primary-backup';
export interface MonitorInput {
  readonly id: number;
  readonly hostname?: string;
  readonly bind?: string;
  readonly port: number;
}
// same: 140-141
export interface AuditInput {
  readonly file: string;
  readonly reads?: readonly string[];
  readonly writes?: readonly string[];
}
// same: 142-142
export interface KnownPlace extends ServerEntry {
  readonly id: number;
}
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
export declare const CoreState: { new <M = unknown>(initial: InitialLog): CoreState<M> };
// same: 122-122
// same: 143-146
export type OperationKind =
  | 'put'
  | 'append'
  | 'prepend'
  | 'get'
  | 'getm'
  | 'set'
  | 'cas'
  | 'delete'
  | 'increment'
  | 'decrement'
  | 'touch'
  | 'put-hash'
  | 'getset'
  | 'check'
  | 'batch'
  | 'transaction';
// same: 148-148
export interface KeyCondition {
  readonly key: Text;
  readonly version?: number;
  readonly value?: Text;
  readonly when?: Exclude<Condition, 'always'>;
}
// same: 149-149
export interface Lifetime2 {
  readonly revalidate: number | false;
  readonly expire: number | undefined;
}
export interface ServerEntry {
  readonly at: ServerPlace | null;
  readonly to?: ServerPlace;
  readonly copy?: true;
}
export interface RaftLog {
  readonly firstIndex: number;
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
export declare const RaftLog: {
  new (baseIndex: number, baseTerm: number, entries: readonly Entry2[], baseStampMs?: number): RaftLog;
};
export interface Progress {
  readonly member: MemberId;
  state: ProgressState;
  matchIndex: number;
  nextIndex: number;
  probeSent: boolean;
  snapshotIndex: number;
  recentActive: boolean;
  toldCommit: number;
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
export declare const Progress: { new (member: MemberId, nextIndex: number, limits: FlowLimits): Progress };
// same: 150-151
// same: 153-153
export interface ServerPlace {
  readonly host: string;
  readonly logPort: number;
  readonly clients: readonly string[];
}
export interface FlowLimits {
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
}
