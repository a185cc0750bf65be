import type { EventEmitter } from 'node:events';
import type { Access } from './access.ts';
import type { Quotas } from './quotas.ts';
import type { Settings } from './settings.ts';
import type { ServerAddress } from './address.ts';
import type {
  Election,
  ElectionOptions,
  HeldLock,
  Lease,
  LeaseOptions,
  LockOptions,
  Registration,
  TryLockResult,
} from './coordination.ts';
import type { Entry, KeyEntry, StoredValue } from './entry.ts';
import type { ClientEvents } from './events.ts';
import type { LiveMap } from './live.ts';
import type {
  BatchOperation,
  Bytes,
  CallOptions,
  CasOptions,
  DeleteOptions,
  IncrementOptions,
  PutOptions,
  HistoryOptions,
  RangeOptions,
  ReadOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';

export interface WriteResult {
  /** The key's new version. */
  readonly version: number;
}

export interface IncrementResult extends WriteResult {
  /** The counter's new value. It is a `bigint` because counters have 64 bits. */
  readonly value: bigint;
}

export interface GetsetResult extends WriteResult {
  /** The key's previous value, or `null` if the key did not exist. */
  readonly previous: StoredValue | null;
}

/** A change to a key, as returned by `Client.history`. */
export interface KeyChange {
  /** The store version that this change created. */
  readonly version: number;
  readonly type: 'put' | 'delete' | 'expire' | 'flush';
  /** The age of the change in milliseconds, by the cluster's clock. */
  readonly ago: number;
  /** The value after the change, or `null` if the key was removed. */
  readonly value: StoredValue | null;
  /** The value before the change, or `null` if the key did not exist. */
  readonly previous: StoredValue | null;
  /** The milliseconds that the previous value would still live, or 1 if its time has passed. Absent if it had no TTL or lease. */
  readonly previousTtl?: number;
}

export interface PutHashResult extends WriteResult {
  /** The key's previous value. Empty if the key did not exist. */
  readonly previous: Uint8Array;
}

export interface DeleteResult {
  /** Whether the key existed. */
  readonly deleted: boolean;
}

export interface DeletePrefixResult {
  /** The number of keys deleted. */
  readonly deleted: number;
}

export interface BatchResult {
  /** The new version for each operation, or `null` if it changed nothing (a `check`, or deleting a missing key). */
  readonly versions: readonly (number | null)[];
  /** The counter's new value for each `increment`, and `null` for the other operations. */
  readonly values: readonly (bigint | null)[];
}

/** A change reported by a watch: a key was written or removed. */
export type WatchEvent =
  | ({
      readonly type: 'put';
      /** The previous value, or `null` if the key did not exist. Present only with the `previous` option. */
      readonly previous?: StoredValue | null;
    } & Entry)
  | {
      /** `expire` means that the key's TTL ran out or its lease ended. */
      readonly type: 'delete' | 'expire';
      readonly key: string;
      readonly keyBytes: Uint8Array;
      readonly version: number;
      /** The previous value, or `null` if the key did not exist. Present only with the `previous` option. */
      readonly previous?: StoredValue | null;
    }
  /** All keys were removed at once, regardless of prefix. */
  | {
      readonly type: 'flush';
      readonly key?: undefined;
      readonly keyBytes?: undefined;
      readonly version: number;
    };

/**
 * A stream of changes, delivered exactly once and in version order across reconnections, leader changes and
 * restarts. A watch can be iterated only once.
 *
 * The iteration fails with `COMPACTED` if the servers no longer have the next changes, or if `fromVersion` is
 * in the future. In that case, read the keys again and watch from the version of that read.
 *
 * It fails with `OVERLOADED` if the client already has 1,024 watches, counting calls that wait for a lock or
 * an election. To stay below that limit, share one watch among several listeners, or open another client.
 */
export interface Watch extends AsyncIterable<WatchEvent>, AsyncDisposable {
  /** Resolves with the watch's start version. Every change from that version on will be delivered. */
  readonly started: Promise<number>;
}

/**
 * Entries or keys from a consistent snapshot of the store, in key order. A range can be iterated only once.
 *
 * The server keeps the snapshot for at most 60 s after the first read. After that, or if the server becomes
 * unreachable, the iteration fails with `SNAPSHOT_EXPIRED`. A range with `at` needs no snapshot, and
 * continues until that version is compacted.
 */
export interface Range<Item = Entry> extends AsyncIterable<Item>, AsyncDisposable {
  /**
   * The store version of the snapshot. `watch({ fromVersion: version + 1 })` continues from it without a gap.
   * Reading this property opens the range, so you must then iterate or dispose of it.
   */
  readonly version: Promise<number>;
  /** Whether the range may have omitted keys that the user has no permission to read. Valid after the iteration. */
  readonly isPartial: boolean;
}

export interface ClusterServer extends ServerAddress {
  readonly id: number;
  readonly isLeader: boolean;
}

export interface ClusterStatus {
  readonly clusterId: string;
  /** The server that responded. The other fields reflect its view of the cluster. */
  readonly serverId: number;
  /** The leader's ID, or `null` if no leader is known. */
  readonly leaderId: number | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** The version of the most recent change to any key. */
  readonly version: number;
  readonly keys: number;
  /** A hash of the entire state. Servers with the same `lastApplied` have the same hash. */
  readonly stateHash: string;
  readonly servers: readonly ClusterServer[];
}

/**
 * A connected client. All calls share one connection and one session, and any number can be in flight. A call
 * that starts after another has completed takes effect after it. Concurrent calls can take effect in any
 * order.
 *
 * **If a call resolves, it took effect exactly once.** Otherwise, it rejects with a `KvraftError`:
 *
 * | code | outcome | when |
 * |---|---|---|
 * | `VERSION_MISMATCH` | `not-applied` | the key has a different version (`error.version`) |
 * | `EXISTS` | `not-applied` | `ifAbsent` was set, and the key exists with `error.version` |
 * | `NOT_FOUND` | `not-applied` | the call requires a version, and the key does not exist |
 * | `NOT_A_NUMBER` | `not-applied` | the value to increment is not an integer from 0 to 2^64 − 1 |
 * | `WRONG_TYPE` | `not-applied` | the call needs the key's value, but the key is a Redis collection |
 * | `FENCED` | `not-applied` | the lock was released or lost, or another client holds it |
 * | `LEASE_LOST` | `not-applied` | the lease of a put has ended |
 * | `LOCK_LOST` | `unknown` | the function passed to `lock` or `tryLock` completed, but the lock was lost before then |
 * | `TOO_LARGE` | `not-applied` | the key, the value or the result of an `append` exceeds the servers' limit, or a batch appends to more than 32 MiB of large values |
 * | `QUOTA_EXCEEDED` | `not-applied` | the write would exceed a quota; deletes and writes that shrink a value are always allowed |
 * | `INVALID_ARGUMENT` | `not-applied` | an argument or option is invalid |
 * | `UNAUTHENTICATED` | `not-applied` | authentication is required, and the credentials are missing or invalid |
 * | `PERMISSION_DENIED` | `not-applied` | the user lacks the required permission |
 * | `UNSUPPORTED_VERSION` | `not-applied` | the call requires a newer cluster version; finish the upgrade |
 * | `TIMEOUT`, `ABORTED`, `CLOSED` | `unknown` once a write was sent | the call timed out or was aborted, or the client was closed |
 * | `WRONG_CLUSTER` | `unknown` once a write was sent | the cluster has been replaced, for example by a restore; create a new client |
 * | `RESTORING` | `not-applied` | a restore was still incomplete when the call timed out |
 * | `SESSION_EXPIRED` | `unknown` | the session expired during a long disconnection, or the write's result was evicted |
 * | `NO_SPACE` | `not-applied` | the disks are too full to add data, or the leader's disk accepted no writes before the call timed out; the message gives the reason |
 * | `OVERLOADED` | `not-applied` | the servers stayed overloaded until the call timed out, or the client has too many watches |
 */
export interface Client extends EventEmitter<ClientEvents>, AsyncDisposable {
  /** The ID of the cluster that the client is connected to. */
  readonly clusterId: string;
  /** The size limit of a key in bytes, as the server that the client last connected to reports it. */
  readonly keyBytesMax: number;
  /** Sets a key's value, replacing any previous TTL or lease. */
  put(key: Bytes, value: Bytes, options?: PutOptions): Promise<WriteResult>;
  /** Appends to a value, creating the key if needed. The key keeps its TTL. */
  append(key: Bytes, value: Bytes, options?: WriteOptions): Promise<WriteResult>;
  /** Compare-and-swap: replaces the value only if the key has this version. */
  cas(key: Bytes, version: number, value: Bytes, options?: CasOptions): Promise<WriteResult>;
  /** Deletes a key. Deleting a missing key succeeds, unless `ifVersion` is set. */
  delete(key: Bytes, options?: DeleteOptions): Promise<DeleteResult>;
  /**
   * Deletes all keys with this prefix. The empty prefix matches all keys. The deletion is not atomic: keys
   * written concurrently may remain, and a failed call may have deleted some keys, so call it again.
   * `timeout` applies to each step.
   */
  deletePrefix(prefix: Bytes, options?: WriteOptions): Promise<DeletePrefixResult>;
  /**
   * Adds `by` (default: 1) to a decimal counter. A negative `by` decrements it. A missing key is created as
   * if it held 0. The counter stops at 0 and wraps around above 2^64 − 1. The key keeps its TTL.
   */
  increment(key: Bytes, by?: number, options?: IncrementOptions): Promise<IncrementResult>;
  /** Sets a key's value, like `put`, and returns the previous value. */
  getset(key: Bytes, value: Bytes, options?: WriteOptions): Promise<GetsetResult>;
  /**
   * Reads a key and sets its TTL in milliseconds. A `ttl` of `null` removes the expiry. The key keeps its
   * version, and watches are not notified. Resolves with `null` if the key does not exist.
   */
  touch(key: Bytes, ttl: number | null, options?: WriteOptions): Promise<Entry | null>;
  /** Applies operations atomically. If one fails, none is applied, and `error.index` identifies the first failure. */
  batch(operations: readonly BatchOperation[], options?: WriteOptions): Promise<BatchResult>;
  /** Reads a key. Resolves with `null` if the key does not exist. */
  get(key: Bytes, options?: ReadOptions): Promise<Entry | null>;
  /** Reads several keys from one consistent snapshot. The results are in the order of `keys`. */
  getMany(keys: readonly Bytes[], options?: ReadOptions): Promise<(Entry | null)[]>;
  /** Lists the entries with a prefix, or between two keys. */
  range(options?: RangeOptions): Range;
  /** Lists keys like `range`, but without transferring their values. */
  keys(options?: RangeOptions): Range<KeyEntry>;
  /** Returns a key's recent changes, newest first, as far back as the cluster's history goes. */
  history(key: Bytes, options?: HistoryOptions): Promise<KeyChange[]>;
  /** Streams changes to keys as they happen. */
  watch(options?: WatchOptions): Watch;
  /**
   * Returns an in-memory map of all entries with this prefix, which stays up to date until it is disposed of
   * or aborted, or the client is closed. Resolves once the initial entries are loaded. `timeout` applies to
   * each step.
   */
  live(prefix: Bytes, options?: CallOptions): Promise<LiveMap>;
  /** Creates a lease and keeps it alive. */
  lease(options?: LeaseOptions): Promise<Lease>;
  /**
   * Acquires a lock, runs the function, and releases the lock. Resolves with the function's result. `name` is
   * a key that exists while the lock is held.
   */
  lock<T>(name: Bytes, options: LockOptions, run: (lock: HeldLock) => T | Promise<T>): Promise<T>;
  /**
   * Like `lock`, but if the lock is held, resolves with `acquired: false` and does not run the function. Like
   * other calls, it waits during a leader election, and by default times out after the client's `timeout`.
   */
  tryLock<T>(
    name: Bytes,
    options: LockOptions,
    run: (lock: HeldLock) => T | Promise<T>,
  ): Promise<TryLockResult<T>>;
  /**
   * Writes a key under a lease, and writes it again under a new lease whenever that one is lost. Use it to announce
   * a service, with a different key for each instance. Resolves once the key is written; `timeout` and `signal`
   * apply only until then.
   */
  register(key: Bytes, value: Bytes, options?: LeaseOptions): Promise<Registration>;
  /** Returns a handle for a leader election. As with a lock, `name` is a key. */
  election(name: Bytes, options?: ElectionOptions): Election;
  /**
   * Replaces the value with the 32-bit FNV-1a hash, in decimal, of the old value followed by `value`. The
   * result reveals whether any earlier call was lost or applied twice.
   */
  putHash(key: Bytes, value: Bytes, options?: WriteOptions): Promise<PutHashResult>;
  /** Manages users, roles and tokens. */
  readonly access: Access;
  /** Manages the quotas on key prefixes. */
  readonly quotas: Quotas;
  /** Manages the replicated settings. */
  readonly settings: Settings;
  /** Returns the cluster's status as seen by the connected server. */
  status(options?: CallOptions): Promise<ClusterStatus>;
  /** Closes the session and the connection. Calls in flight reject with `CLOSED`. Idempotent. */
  close(): Promise<void>;
}
