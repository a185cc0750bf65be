/** The public types for quotas, which limit key prefixes so that one tenant cannot crowd out the others. */
import type { EvictionPolicy } from '../api/eviction-policies.ts';
import type { Bytes, CallOptions } from './options.ts';

export type { EvictionPolicy };

/** The limits of a quota. Omitted limits are unlimited. */
export interface QuotaOptions extends CallOptions {
  readonly keys?: number;
  /** The maximum total size of keys and values. */
  readonly bytes?: number;
  /** The maximum number of key reads and writes per second, per server. */
  readonly requests?: number;
  /** Deletes keys by this policy to stay within `keys` and `bytes`, instead of refusing writes. */
  readonly evict?: EvictionPolicy;
  /** If `false`, no request can read a value once it has been replaced or deleted. If omitted, it stays as it is. */
  readonly history?: boolean;
}

export interface QuotaUse {
  readonly used: number;
  /** The limit, or `null` if there is none. */
  readonly max: number | null;
}

export interface EvictionInfo {
  readonly policy: EvictionPolicy;
  /** The part of the usage that the policy covers. */
  readonly evictable: { readonly keys: number; readonly bytes: number };
  /** The number of keys that the quota has evicted. */
  readonly evicted: number;
}

export interface QuotaInfo {
  readonly prefix: Bytes;
  readonly keys: QuotaUse;
  readonly bytes: QuotaUse;
  /** The limit on requests per second, per server, or `null` if there is none. */
  readonly requests: number | null;
  /** `false` while the cluster is still counting the keys that existed before the quota was set. */
  readonly isCounted: boolean;
  /** Present if the quota evicts. */
  readonly eviction?: EvictionInfo;
  /** Present if the quota turns the history off. */
  readonly history?: false;
}

/** Manages quotas. A key is subject to the quotas of all its prefixes. */
export interface Quotas {
  /** Lists all quotas for an administrator. Other users see the quotas on keys that they can read. */
  list(options?: CallOptions): Promise<QuotaInfo[]>;
  /**
   * Sets or replaces the quota for a prefix. The empty prefix matches all keys. Unless it evicts, existing data
   * is kept, even if it exceeds the quota.
   */
  set(prefix: Bytes, options: QuotaOptions): Promise<void>;
  remove(prefix: Bytes, options?: CallOptions): Promise<void>;
}
