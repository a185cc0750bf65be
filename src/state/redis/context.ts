import type { ShownQuota } from '../../api/access-change.ts';
import type { EvictionPolicy } from '../../api/eviction-policies.ts';
import type { KeyRange } from '../../api/transaction.ts';
import type { Permissions } from '../access/permissions.ts';
import type { OnHidden } from '../keys/key-space.ts';
import type { RemovedPages } from './collection.ts';
import type { FieldClock } from './expiring-hash.ts';
import type { RedisState } from './state.ts';
import type { Work } from './work.ts';

/** The database that a request has selected, and whether the request belongs to a live import. */
export interface Selection {
  readonly index: number;
  readonly isImport: boolean;
}

/** What a request runs on. */
export interface Context extends FieldClock {
  readonly state: RedisState;
  readonly work: Work;
  /** False to compile scripts even if they are cached. */
  readonly usesScriptCache?: boolean;
  /** The cluster version. */
  readonly release: number;
  /** The log time of the request. */
  readonly stampMs: number;
  readonly valueBytesMax: number;
  /** Null if everything is allowed. */
  readonly permissions: Permissions | null;
  readonly user: string;
  /** The record of a key that has not expired. */
  record(key: string): Uint8Array | undefined;
  /** The keys in a range that have not expired, in order. See `KeySpace.visibleIn`. */
  scan(range: KeyRange, onHidden: OnHidden): Iterable<readonly [key: string, record: Uint8Array]>;
  /** Present if `record` returns the records of an earlier version. */
  readonly removedPage?: RemovedPages | undefined;
  /** True for a read that only this server runs. */
  readonly isLocal?: boolean;
  /** Returns false if an import or an alarm refuses all changes of the selected database. Absent if the request only reads. */
  readonly allowsWrites?: (db: Selection) => boolean;
  /** True if a scan of the range may have to skip the records of a large deletion. */
  mayHaveDeletedIn(range: KeyRange): boolean;
  /** The quota on all Redis keys, as it was before the request. */
  redisQuota(): ShownQuota | null;
  /** See `Quotas.evictionOf`. */
  evictionOf(prefix: string): EvictionPolicy | undefined;
  /** The keys of a lease that has `SHARED_OWNER`; none for any other lease. */
  sharedKeysOf(lease: number): Iterable<string>;
}
