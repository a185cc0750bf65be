import type { Usage } from '../api/access-change.ts';
import { limits } from '../common/limits.ts';

/**
 * Options that affect replies and state when an entry is applied. Unless noted, they must be the same on all servers
 * of a cluster, or the replicas would diverge.
 */
export interface KvOptions {
  /** The maximum size of a value after a write. */
  readonly valueBytesMax: number;
  readonly sessionsMax: number;
  /** A session expires after being idle for this long, in log time. */
  readonly sessionTtlMs: number;
  /** How far a request number may be above the lowest unanswered number of its session. */
  readonly sessionRepliesMax: number;
  /** The total size of the values that one batch returns, though a single value may be larger. */
  readonly sessionReplyBytesMax: number;
  /** The space for the small, medium and large replies of all sessions (`sessions/reply-pools.ts`). */
  readonly replyPoolBytes: readonly [number, number, number];
  /** The size of the largest small and the largest medium reply. */
  readonly pooledReplyBytesMax: readonly [number, number];
  /** A session's replies can be evicted once its client has acknowledged none for this long, in log time. */
  readonly replySparedMs: number;
  readonly leasesMax: number;
  /** Rewriting a value above this size is charged to the rewrite budget. */
  readonly longValueBytes: number;
  /**
   * The maximum bytes of large values that one log entry may rewrite (as appends do), replace or remove, so
   * that it does not stall other requests. The first operation is always allowed. The atomic batches of an
   * entry share a second budget of the same size, and no single one may exceed it.
   */
  readonly rewrittenBytesMax: number;
  /** The size of the most recent changes that the history keeps for watches, even after a compaction. */
  readonly changeLogBytesMax: number;
  /**
   * The maximum number of keys and leases, and bytes of records, that one expire command removes, so that no
   * entry stalls the servers. While there is a backlog, the count grows by the number of expiring records
   * written since the last command.
   */
  readonly expiredKeysMax: number;
  readonly expiredBytesMax: number;
  /**
   * The maximum number of keys, and bytes of records, that the deletion of a range, the end of a lease or an expiry removes
   * at once. With more, the keys are hidden and removed later.
   */
  readonly eagerKeysMax: number;
  readonly eagerBytesMax: number;
  /** The maximum number of records and bytes that one expire command examines when purging flushed or deleted records. */
  readonly purgedRecordsMax: number;
  readonly purgedBytesMax: number;
  /** Writes wait while eviction is behind by this much, or by an eighth of the limit if that is more. */
  readonly evictionHeadroom: Usage;
  /** The memory that the changed pages of a Redis request take before they are spilled (`redis/working-set.ts`), unless its memory limit is low. */
  readonly workingSetBytes: number;
  /** The memory that this server reports for one request, or 0 to report none. This may differ between servers. */
  readonly requestMemoryBytes: number;
  /** The memory that committed pages of collections can take in their cache (`pages/page-cache.ts`). This may differ between servers. */
  readonly pageCacheBytesMax: number;
  /** The memory for values in files that are read repeatedly (`values/recent-values.ts`). This may differ between servers. */
  readonly recentValueBytesMax: number;
  /** Stored values of at least this size go to value files, which grow to at least this size. Both may differ between servers. */
  readonly separatedBytesMin: number;
  readonly valueFileBytesMin: number;
  /**
   * Whether Redis requests use caches. They affect no result, so this may differ between servers, and
   * tests turn it off to check that.
   */
  readonly hasRedisCaches: boolean;
}

export const defaultKvOptions: KvOptions = {
  valueBytesMax: limits.valueBytesMax,
  sessionsMax: limits.sessionsMax,
  sessionTtlMs: 10 * 60 * 1_000,
  sessionRepliesMax: limits.sessionRepliesMax,
  sessionReplyBytesMax: limits.sessionReplyBytesMax,
  replyPoolBytes: limits.replyPoolBytes,
  pooledReplyBytesMax: limits.pooledReplyBytesMax,
  replySparedMs: limits.replySparedMs,
  leasesMax: limits.leasesMax,
  longValueBytes: 4 * 1024,
  rewrittenBytesMax: 32 * 1024 * 1024,
  changeLogBytesMax: limits.changeLogBytesMax,
  expiredKeysMax: 500,
  expiredBytesMax: 16 * 1024 * 1024,
  eagerKeysMax: 2_000,
  eagerBytesMax: 8 * 1024 * 1024,
  purgedRecordsMax: 1_000,
  purgedBytesMax: 4 * 1024 * 1024,
  evictionHeadroom: { keys: 16_384, bytes: 16 * 1024 * 1024 },
  workingSetBytes: 96 * 1024 * 1024,
  requestMemoryBytes: 0,
  pageCacheBytesMax: 16 * 1024 * 1024,
  recentValueBytesMax: 32 * 1024 * 1024,
  separatedBytesMin: 1024,
  valueFileBytesMin: 8 * 1024 * 1024,
  hasRedisCaches: true,
};
