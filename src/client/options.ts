import type { Logger } from '../base/logger.ts';
import type { Credentials } from '../api/rpc/rpc-requests.ts';
import type { ClientTls } from '../common/tls/tls-files.ts';
import type { ServerAddress } from './address.ts';

/** A key or value. Strings are encoded as UTF-8. */
export type Bytes = string | Uint8Array;

/** The options of `connect`. Times are in milliseconds. */
export interface ConnectOptions {
  /**
   * The `host:port` of one or more servers, as an array or a comma-separated string. The client discovers the
   * other servers from these. The port is a server's `RpcPort` or `ClientPort`.
   */
  readonly servers: string | readonly (string | ServerAddress)[];
  /**
   * A name for this client, such as `mailer-3`, which operators see with its locks, leases and slow requests. Up to 128
   * printable ASCII characters.
   */
  readonly name?: string;
  /** Aborting cancels the connection attempt, or closes the client if it is already connected. */
  readonly signal?: AbortSignal;
  /** Connect only to the cluster with this ID. Default: the cluster of the first server that responds. */
  readonly clusterId?: string;
  /** How long `connect` tries to reach a server. Default: 10,000. */
  readonly connectTimeout?: number;
  /** The default timeout for calls, including retries. Default: 10,000. */
  readonly timeout?: number;
  /**
   * Whether to use discovered servers that are not in `servers`. Turn this off if the addresses that the
   * servers advertise are unreachable from the client. Default: true.
   */
  readonly learnServers?: boolean;
  /**
   * Enables TLS, with the paths of PEM files. Use `{}` if Node.js already trusts the servers' CA. Set `cert`
   * and `key` if the servers require a client certificate.
   */
  readonly tls?: ClientTls;
  /** The user to authenticate as, together with `password`. Both are sent as they are, so use TLS. */
  readonly user?: string;
  /** The password of `user`. */
  readonly password?: string;
  /** A token from `kvraft token create`, as an alternative to `user` and `password`. */
  readonly token?: string;
  /**
   * An alternative to `user`, `password` and `token` for credentials that rotate. Called on every connection,
   * and whenever the servers reject the previous credentials.
   */
  readonly credentials?: () => Credentials | Promise<Credentials>;
  /** A pino-compatible logger for connections, leader changes and retries. */
  readonly logger?: Logger;
}

/** The options that every call accepts. */
export interface CallOptions {
  /**
   * Aborting rejects the call with `ABORTED`. A write that has already been sent may still be applied
   * (outcome `unknown`).
   */
  readonly signal?: AbortSignal;
  /** The call's timeout in milliseconds, including retries. */
  readonly timeout?: number;
}

export interface ReadOptions extends CallOptions {
  /**
   * `linearizable` (the default) sees every write acknowledged before the call. `stale` reads the connected
   * server's local state without contacting the others.
   */
  readonly consistency?: 'linearizable' | 'stale';
  /** Reads the state at an earlier version or time, which must still be in the history. Default: the current state. */
  readonly at?: Moment;
}

/** A point in the past: a store version, or a time or a number of milliseconds ago by the cluster's clock. */
export type Moment = number | Date | { readonly ago: number };

export interface HistoryOptions extends CallOptions {
  /** The maximum number of changes. Default: 100. */
  readonly limit?: number;
  /** Return only changes with versions below this one. */
  readonly beforeVersion?: number;
}

/** A write with a fence fails with `FENCED` unless the lock is still held with this fencing token. */
export interface Fence {
  readonly lock: Bytes;
  readonly token: number;
}

export interface WriteOptions extends CallOptions {
  /** Apply the write only while a lock is held. See `HeldLock.fence`. */
  readonly fence?: Fence;
}

/** The condition of a `put`: either `ifVersion` or `ifAbsent`, but not both. */
export type PutCondition =
  | {
      /** Write only if the key has this version. */
      readonly ifVersion: number;
      readonly ifAbsent?: never;
    }
  | {
      /** Write only if the key does not exist. */
      readonly ifAbsent: true;
      readonly ifVersion?: never;
    }
  | { readonly ifVersion?: never; readonly ifAbsent?: never };

interface Lifetime {
  /** The key's time to live in milliseconds, by the cluster's clock. By default, the key does not expire. */
  readonly ttl?: number;
  /** Attaches the key to a lease, so that it is deleted when the lease ends. See `Client.lease`. */
  readonly lease?: { readonly id: number };
}

interface Flags {
  /** The 32-bit flags that memcached clients store with a value. Default: 0. */
  readonly flags?: number;
}

export type PutOptions = WriteOptions & Lifetime & Flags & PutCondition;

export interface CasOptions extends WriteOptions, Lifetime {}

export interface DeleteOptions extends WriteOptions {
  /** Delete only if the key has this version. */
  readonly ifVersion?: number;
}

export interface IncrementOptions extends WriteOptions {
  /** The TTL in milliseconds if this call creates the key. An existing key keeps its TTL. */
  readonly ttl?: number;
}

/** Selects keys by `prefix`, or from `start` up to `end`, in byte order. Default: all keys. */
export type RangeSelection =
  | {
      /** Selects the keys with this prefix. */
      readonly prefix: Bytes;
      readonly start?: never;
      readonly end?: never;
    }
  | {
      readonly prefix?: never;
      /** The lower bound (inclusive). */
      readonly start?: Bytes;
      /** The upper bound (exclusive). */
      readonly end?: Bytes;
    };

export type RangeOptions = RangeSelection & {
  /** The maximum number of entries. */
  readonly limit?: number;
  /** Iterate in descending key order. */
  readonly reverse?: boolean;
  /** See `ReadOptions`. */
  readonly consistency?: 'linearizable' | 'stale';
  /** See `ReadOptions`. */
  readonly at?: Moment;
  /** Aborting ends the iteration with `ABORTED`. */
  readonly signal?: AbortSignal;
  /** The timeout for each page, in milliseconds. */
  readonly timeout?: number;
};

export interface WatchOptions {
  /** Watch only the keys with this prefix. Default: all keys. */
  readonly prefix?: Bytes;
  /** Watch only this key. Cannot be combined with `prefix`. */
  readonly key?: Bytes;
  /** The first version to deliver. By default, the watch starts with the next change (see `Watch.started`). */
  readonly fromVersion?: number;
  /** Include the key's previous value in each `WatchEvent`. */
  readonly previous?: boolean;
  /** Aborting ends the iteration with `ABORTED`. */
  readonly signal?: AbortSignal;
}

/**
 * An operation in a batch. `check` changes nothing: it requires the key to have `version`, or not to exist if
 * that is `null`. `increment` works like `Client.increment`.
 */
export type BatchOperation =
  | ({ readonly op: 'put'; readonly key: Bytes; readonly value: Bytes } & Lifetime & Flags & PutCondition)
  | { readonly op: 'append'; readonly key: Bytes; readonly value: Bytes }
  | { readonly op: 'increment'; readonly key: Bytes; readonly by?: number; readonly ttl?: number }
  | { readonly op: 'delete'; readonly key: Bytes; readonly ifVersion?: number }
  | { readonly op: 'check'; readonly key: Bytes; readonly version: number | null };
