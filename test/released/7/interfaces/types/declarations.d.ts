import type { RateLimiterStoreAbstract } from 'rate-limiter-flexible';
import type { RateLimiterRes } from 'rate-limiter-flexible';
import type { ClientRateLimitInfo } from 'express-rate-limit';
import type { Options } from 'express-rate-limit';
import type { SessionData } from 'express-session';
import type { Store } from 'express-session';
import type { EventEmitter } from 'node:events';
export interface Grants {
  readonly read?: readonly Bytes[];
  readonly write?: readonly Bytes[];
  readonly manage?: readonly Bytes[];
}
export interface RoleChangeOptions extends CallOptions {
  readonly liftRestrictions?: boolean;
}
export interface UserOptions extends RoleChangeOptions {
  readonly password?: string | null;
  readonly roles?: readonly string[];
  readonly ifAbsent?: true;
  readonly ifPresent?: true;
}
export interface RoleOptions extends RoleChangeOptions, Grants {
  readonly backup?: boolean;
  readonly deny?: readonly string[];
  readonly allow?: readonly string[];
  readonly rules?: readonly Bytes[];
}
export interface TokenOptions extends CallOptions {
  readonly ttl?: number;
  readonly label?: string;
}
export interface NewToken {
  readonly id: string;
  readonly token: string;
}
export interface TokenInfo {
  readonly id: string;
  readonly ttl: number | null;
  readonly label: string | null;
  readonly createdAt: number | null;
  readonly lastUsedAt: number | null;
}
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
  removeRole: (name: string, options?: RoleChangeOptions) => Promise<void>;
  createToken: (user: string, options?: TokenOptions) => Promise<NewToken>;
  removeToken: (id: string, options?: CallOptions) => Promise<void>;
  enable: (options?: CallOptions) => Promise<void>;
  disable: (options?: CallOptions) => Promise<void>;
}
export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];
export interface QuotaOptions extends CallOptions {
  readonly keys?: number;
  readonly bytes?: number;
  readonly requests?: number;
  readonly evict?: EvictionPolicy;
  readonly history?: boolean;
}
export interface QuotaUse {
  readonly used: number;
  readonly max: number | null;
}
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
  readonly history?: false;
}
export interface Quotas {
  list: (options?: CallOptions) => Promise<QuotaInfo[]>;
  set: (prefix: Bytes, options: QuotaOptions) => Promise<void>;
  remove: (prefix: Bytes, options?: CallOptions) => Promise<void>;
}
export interface SettingInfo {
  readonly name: string;
  readonly value: number;
  readonly source: 'cluster' | 'configuration' | 'default';
  readonly default: number;
  readonly unit: 'ms' | 'bytes' | 'keys' | 'count';
  readonly description: string;
  readonly safeMax?: number;
}
export interface Settings {
  list: (options?: CallOptions) => Promise<SettingInfo[]>;
  set: (name: string, value: number, options?: CallOptions) => Promise<void>;
  reset: (name: string, options?: CallOptions) => Promise<void>;
}
export interface WriteResult {
  readonly version: number;
}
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
  readonly previousTtl?: number;
}
export interface PutHashResult extends WriteResult {
  readonly previous: Uint8Array;
}
export interface DeleteResult {
  readonly deleted: boolean;
}
export interface DeletePrefixResult {
  readonly deleted: number;
}
export interface BatchResult {
  readonly versions: readonly (number | null)[];
  readonly values: readonly (bigint | null)[];
}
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
export interface Watch extends AsyncIterable<WatchEvent>, AsyncDisposable {
  readonly started: Promise<number>;
}
export interface Range<Item = Entry> extends AsyncIterable<Item>, AsyncDisposable {
  readonly version: Promise<number>;
  readonly isPartial: boolean;
}
export interface ClusterServer extends ServerAddress {
  readonly id: number;
  readonly isLeader: boolean;
}
export interface ClusterStatus {
  readonly clusterId: string;
  readonly serverId: number;
  readonly leaderId: number | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly version: number;
  readonly keys: number;
  readonly stateHash: string;
  readonly servers: readonly ClusterServer[];
}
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
export interface LeaseOptions extends CallOptions, Renewed {}
export interface LockOptions extends CallOptions, Renewed {}
export interface ElectionOptions extends Renewed {}
export interface Lease extends Held, AsyncDisposable {
  readonly id: number;
  revoke: () => Promise<void>;
}
export interface HeldLock extends Held {
  readonly fencingToken: number;
  readonly fence: Fence;
}
export type TryLockResult<T> =
  | {
      readonly acquired: true;
      readonly value: T;
    }
  | {
      readonly acquired: false;
      readonly value?: undefined;
    };
export interface Leadership extends HeldLock, AsyncDisposable {
  resign: () => Promise<void>;
}
export interface Election {
  campaign: (value?: Bytes, options?: CallOptions) => Promise<Leadership>;
  leader: (options?: ReadOptions) => Promise<Entry | null>;
  observe: (options?: { readonly signal?: AbortSignal }) => AsyncIterable<Entry | null>;
}
export interface RegistrationEvents {
  lost: [reason: KvraftError];
  registered: [];
  error: [error: Error];
}
export interface Registration extends EventEmitter<RegistrationEvents>, AsyncDisposable {
  readonly isRegistered: boolean;
  deregister: () => Promise<void>;
}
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
export type Bytes = string | Uint8Array;
export interface ConnectOptions {
  readonly servers: string | readonly (string | ServerAddress)[];
  readonly name?: string;
  readonly signal?: AbortSignal;
  readonly clusterId?: string;
  readonly connectTimeout?: number;
  readonly timeout?: number;
  readonly learnServers?: boolean;
  readonly tls?: ClientTls;
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
  readonly credentials?: () => Credentials | Promise<Credentials>;
  readonly logger?: Logger;
}
export interface CallOptions {
  readonly signal?: AbortSignal;
  readonly timeout?: number;
}
export interface ReadOptions extends CallOptions {
  readonly consistency?: 'linearizable' | 'stale';
  readonly at?: Moment;
}
export type Moment =
  | number
  | Date
  | {
      readonly ago: number;
    };
export interface HistoryOptions extends CallOptions {
  readonly limit?: number;
  readonly beforeVersion?: number;
}
export interface Fence {
  readonly lock: Bytes;
  readonly token: number;
}
export interface WriteOptions extends CallOptions {
  readonly fence?: Fence;
}
export type PutCondition =
  | {
      readonly ifVersion: number;
      readonly ifAbsent?: never;
    }
  | {
      readonly ifAbsent: true;
      readonly ifVersion?: never;
    }
  | {
      readonly ifVersion?: never;
      readonly ifAbsent?: never;
    };
export type PutOptions = WriteOptions & Lifetime & Flags & PutCondition;
export interface CasOptions extends WriteOptions, Lifetime {}
export interface DeleteOptions extends WriteOptions {
  readonly ifVersion?: number;
}
export interface IncrementOptions extends WriteOptions {
  readonly ttl?: number;
}
export type RangeSelection =
  | {
      readonly prefix: Bytes;
      readonly start?: never;
      readonly end?: never;
    }
  | {
      readonly prefix?: never;
      readonly start?: Bytes;
      readonly end?: Bytes;
    };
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
export interface KvraftError extends Error {
  readonly name: 'KvraftError';
  readonly code: ErrorCode;
  readonly outcome: Outcome;
  readonly retryable: boolean;
  readonly version?: number;
  readonly index?: number;
}
export declare const KvraftError: {
  new (code: ErrorCode, message: string, options?: KvraftErrorOptions): KvraftError;
};
export type ErrorCode = (typeof errorCodes)[number];
export type Outcome = 'not-applied' | 'unknown';
export type CollectionType = (typeof collectionTypes)[number];
export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}
export declare function connect(options: ConnectOptions): Promise<Client>;
export interface Entry extends KeyEntry, StoredValue {}
export interface KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly version: number;
  readonly ttl: number | null;
  readonly pastTtl?: number;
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
export interface ClientTls extends TlsFiles {
  readonly checksHost?: boolean;
}
export interface TlsFiles {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}
export declare function createServer(
  options?: CreateServerOptions | ServerAloneOptions,
): Promise<EmbeddedServer>;
export interface CreateServerOptions {
  readonly id: number;
  readonly config: ConfigInput | string | URL;
  readonly dataDir?: string;
  readonly rebuild?: boolean;
  readonly logger?: Logger;
  readonly signal?: AbortSignal;
}
export type ServerAloneOptions = Pick<CreateServerOptions, 'dataDir' | 'logger' | 'signal'> & {
  readonly sentinel?: boolean;
};
export type EmbeddedClientOptions = Pick<
  ConnectOptions,
  'signal' | 'timeout' | 'connectTimeout' | 'logger' | 'user' | 'password' | 'token' | 'credentials'
>;
export interface EmbeddedServer extends AsyncDisposable {
  readonly id: number;
  readonly closed: Promise<void>;
  client: (options?: EmbeddedClientOptions) => Promise<Client>;
  status: () => Promise<ServerStatus>;
  close: () => Promise<void>;
}
export type MemberId = number;
export declare const NO_MEMBER: MemberId;
export declare const memberId: (serverId: number, generation: number) => MemberId;
export declare const serverOf: (member: MemberId) => number;
export declare const generationOf: (member: MemberId) => number;
export type EntryType = 'normal' | 'conf-change';
export interface Entry2 {
  readonly index: number;
  readonly term: number;
  readonly type: EntryType;
  readonly stampMs: number;
  readonly data: Uint8Array;
}
export interface HardState {
  readonly term: number;
  readonly votedFor: MemberId;
  readonly commitIndex: number;
}
export declare const ENTRY_BYTES = 200;
export declare const entryBytes: ({ data }: Entry2) => number;
export interface ConfState {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  readonly learnersNext: readonly MemberId[];
}
export type ConfChangeStep =
  | {
      readonly type: 'add-voter';
      readonly member: MemberId;
    }
  | {
      readonly type: 'add-learner';
      readonly member: MemberId;
    }
  | {
      readonly type: 'remove';
      readonly member: MemberId;
    };
export interface ConfChange {
  readonly steps: readonly ConfChangeStep[];
  readonly context: Uint8Array;
}
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly stampMs: number;
  readonly confState: ConfState;
}
export interface RequestVote extends Envelope {
  readonly type: 'RequestVote';
  readonly preVote: boolean;
  readonly transfer: boolean;
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
}
export interface RequestVoteResponse extends Envelope {
  readonly type: 'RequestVoteResponse';
  readonly preVote: boolean;
  readonly granted: boolean;
}
export interface AppendEntries extends Envelope {
  readonly type: 'AppendEntries';
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  readonly entries: readonly Entry2[];
  readonly leaderCommit: number;
}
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
  readonly isLease?: true;
}
export interface HeartbeatResponse extends Envelope {
  readonly type: 'HeartbeatResponse';
  readonly readRound: number;
}
export interface InstallSnapshot extends Envelope {
  readonly type: 'InstallSnapshot';
  readonly snapshot: SnapshotMeta;
}
export interface TimeoutNow extends Envelope {
  readonly type: 'TimeoutNow';
}
export interface ReadIndex extends Envelope {
  readonly type: 'ReadIndex';
  readonly context: number;
}
export interface ReadIndexResponse extends Envelope {
  readonly type: 'ReadIndexResponse';
  readonly context: number;
  readonly index: number;
  readonly stampMs: number;
}
export type Message =
  | RequestVote
  | RequestVoteResponse
  | AppendEntries
  | AppendEntriesResponse
  | Heartbeat
  | HeartbeatResponse
  | InstallSnapshot
  | TimeoutNow
  | ReadIndex
  | ReadIndexResponse;
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';
export interface SoftState {
  readonly role: Role;
  readonly leaderId: MemberId;
}
export interface ReadState {
  readonly context: number;
  readonly index: number;
  readonly stampMs: number;
}
export declare function createPrng(seed: number): Prng;
export interface Prng {
  uint32: () => number;
  below: (bound: number) => number;
  float: () => number;
  chance: (probability: number) => boolean;
}
export interface RawNode extends CoreNode<Message> {
  allowsTakeover: () => boolean;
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
  takeOver: () => void;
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
export declare const RawNode: { new (config: RaftConfig): RawNode };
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
export declare const defaultTuning: Tuning;
export declare const emptyState: (voters: readonly MemberId[]) => InitialState;
export interface InitialState extends InitialLog {
  readonly confState: ConfState;
}
export interface RaftConfig extends Tuning {
  readonly id: MemberId;
  readonly initial: InitialState;
  readonly prng: Prng;
}
export type Refusal = 'not-leader' | 'transferring' | 'overloaded' | 'conf-change-pending' | 'invalid';
export interface Tuning extends LogTuning {
  readonly electionTicks: number;
  readonly restTicks?: number;
  readonly termStepMax?: number;
}
export declare function describeMessage(message: Message): string;
export declare function describeReady(ready: Ready): string;
export declare function openReplica<Result>(options: OpenReplicaOptions<Result>): Promise<Replica<Result>>;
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
  readonly protectedMode?: boolean;
  readonly founding?: 'majority' | 'all';
}
export interface ReplicaAddress {
  readonly id: number;
  readonly host?: string;
  readonly port: number;
  readonly bind?: string;
}
export interface Replica<Result = unknown> extends EventEmitter<ReplicaEvents>, AsyncDisposable {
  readonly id: number;
  readonly leader: number | null;
  readonly isLeader: boolean;
  readonly closed: Promise<void>;
  propose: (command: string | Uint8Array) => Promise<Result>;
  read: <T>(query: (context: Pick<Context, 'timeMs'>) => T) => Promise<T>;
  remove: (id: number) => Promise<void>;
  status: () => ReplicaStatus;
  close: () => Promise<void>;
}
export interface ReplicaEvents {
  leader: [id: number | null];
}
export interface ReplicaStatus {
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  readonly waiting: string;
}
export interface Context {
  readonly number: number;
  readonly timeMs: number;
}
export interface StateMachine<Result = unknown> {
  apply: (command: Buffer, context: Context) => Result;
  snapshot: () => string | Uint8Array;
  restore: (snapshot: Buffer) => void;
  nextDeadlineMs?: () => number | null | undefined;
  expire?: (context: Context) => void;
}
export declare function startTestCluster(options?: TestClusterOptions): Promise<TestCluster>;
export interface TestClientOptions extends Pick<
  ConnectOptions,
  'signal' | 'timeout' | 'connectTimeout' | 'logger' | 'user' | 'password' | 'token' | 'credentials'
> {
  readonly servers?: readonly number[];
}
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
export declare function checkHistory(history: History, options?: CheckOptions): CheckResult;
export interface CheckOptions {
  readonly model?: ModelName;
  readonly stepsMax?: number;
  readonly memoryBytesMax?: number;
  readonly shouldStop?: () => boolean;
}
export interface CheckResult {
  readonly verdict: Verdict;
  readonly model: ModelName;
  readonly checked: number;
  readonly keys: readonly KeyResult[];
  readonly versionFaults: readonly VersionFault[];
  readonly steps: number;
  readonly limit?: Limit;
}
export interface History {
  readonly header: HistoryHeader;
  readonly operations: readonly Operation[];
}
export interface Invocation extends KeyInvocation {
  readonly key: Text;
}
export interface OperationResult {
  readonly status: ResultStatus;
  readonly value?: Text;
  readonly version?: number;
  readonly ttlMs?: number;
  readonly results?: readonly OperationResult[];
  readonly held?: boolean;
}
export interface HistoryRecorder {
  call: (client: string, invocation: Invocation) => RecordedCall;
  history: () => History;
}
export declare const HistoryRecorder: { new (nowMs: () => number, header?: HistoryHeader): HistoryRecorder };
export interface RecordedCall {
  ok: (result: OperationResult) => void;
  fail: () => void;
  unknown: () => void;
}
export interface KeyvKvraftOptions {
  readonly prefix?: string;
}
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
export declare const KeyvKvraft: { new (client: Client, { prefix }?: KeyvKvraftOptions): KeyvKvraft };
export interface KvraftDriverOptions {
  readonly client: Client;
  readonly base?: string;
  readonly ttl?: number;
  readonly onWatchError?: (error: Error) => void;
}
export interface KvraftDriver {
  readonly name: 'kvraft';
  readonly flags: {
    readonly ttl: true;
  };
  readonly options: KvraftDriverOptions;
  getInstance: () => Client;
  hasItem: (key: string) => Promise<boolean>;
  getItem: (key: string) => Promise<string | null>;
  getItems: (
    items: {
      key: string;
    }[],
  ) => Promise<
    {
      key: string;
      value: string | null;
    }[]
  >;
  getItemRaw: (key: string) => Promise<Uint8Array | null>;
  setItem: (key: string, value: string, options?: ItemOptions) => Promise<void>;
  setItems: (
    items: {
      key: string;
      value: string;
      options?: ItemOptions;
    }[],
    options?: ItemOptions,
  ) => Promise<void>;
  setItemRaw: (key: string, value: unknown, options?: ItemOptions) => Promise<void>;
  removeItem: (key: string) => Promise<void>;
  getMeta: (key: string) => Promise<{
    ttl?: number;
    version: number;
  } | null>;
  getKeys: (base?: string) => Promise<string[]>;
  clear: (base?: string) => Promise<void>;
  dispose: () => Promise<void>;
  watch: (callback: WatchCallback) => Promise<() => Promise<void>>;
}
export declare function kvraftDriver(options: KvraftDriverOptions): KvraftDriver;
export interface KvraftSessionOptions {
  readonly prefix?: string;
  readonly ttl?: number;
}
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
export declare const EVICTION_POLICIES: readonly [
  'volatile-lru',
  'volatile-lfu',
  'volatile-random',
  'volatile-ttl',
  'allkeys-lru',
  'allkeys-lfu',
  'allkeys-random',
];
export interface Renewed {
  readonly ttl?: number;
}
export interface Held {
  readonly signal: AbortSignal;
  readonly isHeld: boolean;
}
export interface Logger {
  debug: (fields: object, message: string) => void;
  info: (fields: object, message: string) => void;
  warn: (fields: object, message: string) => void;
  error: (fields: object, message: string) => void;
}
export interface Lifetime {
  readonly ttl?: number;
  readonly lease?: {
    readonly id: number;
  };
}
export interface Flags {
  readonly flags?: number;
}
export interface KvraftErrorOptions {
  readonly outcome?: Outcome;
  readonly retryable?: boolean;
  readonly cause?: unknown;
  readonly version?: number;
  readonly index?: number;
}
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
  readonly protectedMode?: boolean;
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
export interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
}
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
  readonly stored?: {
    readonly storage: LogStorage;
    readonly baseIndex: number;
    readonly baseTerm: number;
    readonly changes?: readonly Entry2[];
  };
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
export type TlsMode = (typeof tlsModes)[number];
export type ModelName = (typeof modelNames)[number];
export type Verdict = 'ok' | 'illegal' | 'unknown';
export interface KeyResult {
  readonly key: Text;
  readonly keys: readonly Text[];
  readonly verdict: Verdict;
  readonly operations: readonly number[];
  readonly order: readonly number[];
  readonly states: () => readonly string[];
  readonly blocked?: Blocked;
}
export interface VersionFault {
  readonly kind: 'duplicate' | 'order';
  readonly operations: readonly [number, number];
  readonly message: string;
}
export type Limit = 'steps' | 'time' | 'memory';
export interface HistoryHeader {
  readonly model?: ModelName;
  readonly clockToleranceMs?: number;
  readonly versionScope?: VersionScope;
}
export interface Operation extends Invocation {
  readonly client: string;
  readonly callMs: number;
  readonly returnMs: number | null;
  readonly outcome: OperationOutcome;
  readonly result?: OperationResult;
}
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
export type Text = string;
export type ResultStatus = (typeof resultStatuses)[number];
export interface StoreOptions {
  readonly dialect: 'kvraft';
  readonly url: string;
}
export interface ItemOptions {
  readonly ttl?: number;
}
export type WatchCallback = (event: 'update' | 'remove', key: string) => unknown;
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
export type EitherCase<T> =
  | T
  | {
      readonly [Name in keyof T as Capitalize<Name & string>]: T[Name];
    };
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
export type EngineName = 'raft' | 'primary-backup';
export interface MonitorInput {
  readonly id: number;
  readonly hostname?: string;
  readonly bind?: string;
  readonly port: number;
}
export type TextDialectName = 'kvraft' | 'raft-golang' | 'redirect' | 'redirect-legacy';
export interface TlsInput {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  readonly clientCertAuth?: boolean;
  readonly mode?: 'allow' | 'prefer' | 'require';
}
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
export interface AuditInput {
  readonly file: string;
  readonly reads?: readonly string[];
  readonly writes?: readonly string[];
}
export interface ReplicationFields {
  readonly replicasExpected?: number;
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
  readonly reconfiguring?: true;
  readonly members: readonly number[];
  readonly sentinels?: WitnessCount;
  readonly connectedServers: readonly number[];
  readonly refusal: string;
  readonly waiting: string;
}
export interface HealthFields {
  readonly health: HealthStatus;
}
export interface ResourceFields {
  readonly lowResources: readonly LowResource[];
  readonly requestMemoryShortage?: RequestMemoryShortage;
  readonly memoryShortage?: MemoryShortage;
}
export interface MemoryFields {
  readonly memory?: MemoryUse;
}
export interface RequestFields {
  readonly connections: number;
  readonly listeners: readonly ListenerStatus[];
  readonly recentRefusals: readonly RecentRefusal[];
}
export interface SpaceFields {
  readonly diskFreeBytes: number | null;
  readonly diskSpace: SpaceLevel;
  readonly spaceRemedy?: SpaceRemedy;
  readonly diskUse?: DiskUse;
  readonly pinnedByBackup?: PinnedSpace;
  readonly refusesNewData: boolean;
  readonly alarms: readonly Alarm[];
}
export interface UpgradeFields {
  readonly program: string;
  readonly release: number;
  readonly upgrade: string;
  readonly migrating: boolean;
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
  readonly integrity: IntegrityStatus;
}
export interface CloneFields {
  readonly clones: readonly RefusedClone[];
}
export interface RedisFields {
  readonly importedDatabases: readonly number[];
  readonly importer?: ImporterReport & {
    readonly ageMs: number;
  };
  readonly redisDatabases: number;
  readonly redisFlushes?: readonly Flush[];
}
export interface ClockFields {
  readonly clockSkewMs: number | null;
}
export interface BackupFields {
  readonly lastBackupAt: number | null;
  readonly backupLagMs: number | null;
  readonly backupRestorableAt: number | null;
  readonly backupSchedule: BackupSchedule | null;
  readonly backupReport?: BackupReport;
  readonly restoredFrom?: RestoreOrigin;
  readonly awaitsRestore?: true;
}
export interface QuotaFields {
  readonly nearlyUsedQuotas: readonly NearlyUsedQuota[];
  readonly cacheBytesOnDiskMax?: number;
  readonly diskLimitedCaches?: readonly Cache[];
}
export interface ConfigurationFields {
  readonly places: readonly KnownAddress[];
  readonly arePlacesReplicated: boolean;
  readonly differences: readonly string[];
  readonly configFile?: string;
  readonly configuredSettings: ConfiguredSettings;
  readonly ignoredSettings?: readonly string[];
}
export interface TlsFields {
  readonly tls?: TlsStatus;
}
export interface AccessFields {
  readonly closed: string;
  readonly keepsAuthentication?: true;
  readonly failedLogins: readonly FailedLogin[];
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
  readonly failures: readonly Failure[];
}
export interface ProcessFields {
  readonly pid: number;
  readonly rssBytes: number;
  readonly uptimeMs: number;
  readonly isDraining?: boolean;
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
  readonly sendableIndex: number;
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
export interface LogFault {
  readonly kind: 'stale' | 'diverged';
  readonly reason: string;
}
export type ProgressState = 'probe' | 'replicate' | 'snapshot';
export interface LogStorage {
  termAt: (index: number) => number | undefined;
  read: (from: number, to: number, bytesMax: number) => Entry2[];
}
export declare const tlsModes: readonly ['allow', 'prefer', 'require'];
export declare const modelNames: readonly ['register', 'append', 'versioned'];
export interface Blocked {
  readonly operation: number;
  readonly reason: string;
  readonly state: string;
  readonly isFirst: boolean;
}
export type VersionScope = (typeof versionScopes)[number];
export type OperationOutcome = (typeof outcomes)[number];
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
export type Condition = (typeof conditions)[number];
export interface KeyCondition {
  readonly key: Text;
  readonly version?: number;
  readonly value?: Text;
  readonly when?: Exclude<Condition, 'always'>;
}
export declare const resultStatuses: readonly [
  'ok',
  'not-found',
  'version-mismatch',
  'exists',
  'not-a-number',
  'not-applied',
];
export interface Lifetime2 {
  readonly revalidate: number | false;
  readonly expire: number | undefined;
}
export interface WitnessCount {
  readonly recorded: number;
  readonly usable: number;
  readonly needed: number;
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
export interface MemoryUse {
  readonly limitBytes: number;
  readonly anonymousBytes: number;
  readonly accounts: Readonly<Record<string, number>>;
  readonly unaccountedBytes: number;
}
export interface ListenerStatus {
  readonly name: string;
  readonly port: number;
  readonly connections: number;
}
export interface RecentRefusal {
  readonly limit: string;
  readonly ageMs: number;
  readonly remedy: string;
}
export type SpaceLevel = (typeof SPACE_LEVELS)[number];
export type SpaceRemedy = 'delete' | 'add-space';
export interface DiskUse {
  readonly ownBytes: number;
  readonly otherBytes: number;
  readonly cacheBytes: number;
}
export interface PinnedSpace {
  readonly ageMs: number;
  readonly bytes: number;
}
export interface Alarm {
  readonly type: 'NOSPACE' | 'CORRUPT';
  readonly member: number;
}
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
export interface BackupSchedule {
  readonly takenAtMs: number;
  readonly everyMs: number;
}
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
export interface KnownAddress extends ServerEntry {
  readonly id: number;
}
export type ConfiguredSettings = Readonly<Record<string, number | string | boolean | null>>;
export interface TlsStatus {
  readonly mode: TlsMode;
  readonly certificates: readonly Validity[];
  readonly clients?: Readonly<Record<'tls' | 'plaintext', ConnectionUsage>>;
}
export interface FailedLogin {
  readonly user: string;
  readonly address: string;
  readonly count: number;
}
export type Rotation = 'secret' | 'ca';
export interface LegacyStatus {
  readonly isAdmitted: boolean;
  readonly isOpen: boolean;
  readonly clients: readonly LegacyClient[];
}
export interface OpenPort {
  readonly kind: 'clients' | 'peers' | 'redis.conf';
  readonly port: number;
}
export interface Failure {
  readonly task: string;
  readonly peer?: number;
  readonly cause: string;
  readonly count: number;
}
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
export declare const Progress: { new (member: MemberId, nextIndex: number, limits: FlowLimits): Progress };
export declare const versionScopes: readonly ['store', 'key'];
export declare const outcomes: readonly ['ok', 'fail', 'unknown'];
export declare const conditions: readonly ['always', 'absent', 'present'];
export type Slowdown = 'disk-stalled' | 'throttled' | 'disk-slow';
export interface FollowerHealth {
  readonly id: number;
  readonly lagMs: number;
  readonly condition: 'ok' | 'lagging' | 'silent';
  readonly needsSnapshot?: true;
}
export type Impairment = Exclude<Defect, 'none'> | Slowdown | 'entries-lost' | 'forwards-lost';
export interface Usage {
  readonly used: number;
  readonly limit: number;
}
export type Resource = (typeof RESOURCES)[number];
export declare const SPACE_LEVELS: readonly ['ample', 'short', 'nearly-full'];
export type VerdictKind = (typeof KINDS)[number];
export interface FatalRequest extends LoggedRequest {
  readonly cause: string;
}
export interface ProcessLocation {
  readonly address: string;
  readonly pid: number;
}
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
export interface Validity {
  readonly file: 'cert' | 'ca';
  readonly validFromMs: number;
  readonly validToMs: number;
}
export interface ConnectionUsage {
  readonly open: number;
  readonly total: number;
  readonly last: {
    readonly agoMs: number;
    readonly address: string;
  } | null;
}
export interface LegacyClient {
  readonly address: string;
  readonly protocol: string;
  readonly reason: LegacyReason;
  readonly user?: string;
  readonly isRefused: boolean;
  readonly agoMs: number;
}
export interface FlowLimits {
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
}
export type Defect = (typeof DEFECTS)[number];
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
export interface ServerEndpoints {
  readonly host: string;
  readonly logPort: number;
  readonly clients: readonly string[];
}
export type LegacyReason = 'plaintext' | 'anonymous' | 'shared-user' | 'redis-password';
export declare const DEFECTS: readonly [
  'none',
  'damaged',
  'certificate-expired',
  'disk-unwritable',
  'quarantined',
];
export type RequestPosition = string;
