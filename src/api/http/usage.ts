/** The JSON of `kvraft du` and `kvraft compact`, and of their routes under `/v1/cluster/`. */

/** A key, or a prefix of keys. */
export interface UsageName {
  /** As the store has it, such as `redis/0/session:`. Bytes that are not UTF-8 are replaced, and `...` hides a session ID or the end of a long key. */
  readonly key: string;
  /** The exact bytes of `key`. Present only if they are not UTF-8. */
  readonly keyBase64?: string;
  /** The Redis database, or null for other keys. */
  readonly database: number | null;
  /** As applications know it, such as `session:`. Empty for a whole Redis database. */
  readonly name: string;
}

/** Sizes count keys and values, and all elements of a collection, but not the overhead of storing them. */
export interface UsageCounts {
  readonly keys: number;
  readonly bytes: number;
  /** The size of the retained changes, with the values that they replaced or deleted. */
  readonly historyBytes: number;
  /** The change of `keys` and `bytes` over `KeyUsage.growthMs`. Negative for a decrease. */
  readonly growthKeys: number;
  readonly growthBytes: number;
  /** The change of `bytes` over `KeyUsage.recentMs`. */
  readonly recentGrowthBytes: number;
}

export interface PrefixUsage extends UsageName, UsageCounts {
  /** True if the row is a single key. Only `growing` and `history` have such rows. */
  readonly isKey: boolean;
  /** In `prefixes`: the number of rows that contain this one. Otherwise 0. */
  readonly level: number;
}

export interface LargeKey extends UsageName {
  readonly bytes: number;
  readonly type: 'string' | 'hash' | 'list' | 'set' | 'zset' | 'stream';
  /** The number of elements of a collection, or null for a string. */
  readonly elements: number | null;
}

/**
 * `GET /v1/cluster/usage?prefix=&database=&depth=&limit=&sinceMs=`: what the keys that the user can read take, according to the
 * server that responds. It scans them, which takes several seconds for a million keys, so do not poll it.
 */
export interface KeyUsage {
  readonly answeredBy: number;
  /** True if that server could not confirm that it has the latest writes, as with a full disk. */
  readonly isStale: boolean;
  /** When the scan ended, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly prefix: UsageName;
  readonly total: UsageCounts;
  /** The largest prefixes as a tree: each row is followed by the rows that it contains, largest first. */
  readonly prefixes: readonly PrefixUsage[];
  /** The prefixes and keys that have grown most. Those that still grow come first. */
  readonly growing: readonly PrefixUsage[];
  /** The prefixes and keys with the most history. */
  readonly history: readonly PrefixUsage[];
  readonly largestKeys: readonly LargeKey[];
  /** The period of the growth: `sinceMs` (an hour by default), or less if the history is shorter. 0 without a history. */
  readonly growthMs: number;
  /** The period of the recent growth: a minute, or a quarter of `growthMs` if that is less. */
  readonly recentMs: number;
  /** True if the history and the growth are estimates, because there were too many prefixes or a compaction overtook the scan. */
  readonly isApproximate: boolean;
  /** True if the user cannot read all keys with the prefix. */
  readonly isPartial: boolean;
}

/** The files in a server's data directory. The five parts add up to `totalBytes`. */
export interface ServerDisk {
  readonly server: number;
  readonly totalBytes: number;
  /** The current keys and values, with their indexes. */
  readonly liveBytes: number;
  /** The history that has not been compacted. */
  readonly historyBytes: number;
  /** The write-ahead log, including the space that is reserved for it. */
  readonly logBytes: number;
  /** Free database pages, dead values and compacted history. */
  readonly garbageBytes: number;
  /** All other files, such as a snapshot in transfer or the data that a rebuild replaced. */
  readonly otherBytes: number;
  /** The free space of the file system, or null if it is unknown. */
  readonly freeBytes: number | null;
}

/** A server that is missing from a response. `why` completes a sentence that starts with the server's name. */
export interface MissingServer {
  readonly server: number;
  readonly why: string;
}

/** `GET /v1/cluster/disks`. It is cheap enough to poll. */
export interface ClusterDisks {
  readonly servers: readonly ServerDisk[];
  readonly silent: readonly MissingServer[];
}

/** The body of `POST /v1/cluster/compact`. Without `keepMs` or `version`, the whole history is discarded. */
export interface CompactRequest {
  /** Keep the history of this period. */
  readonly keepMs?: number | undefined;
  /** Keep the history from this version on. With 0, only garbage is removed. */
  readonly version?: number | undefined;
  /** Dry run: report the versions and the disks without changing anything. */
  readonly isTrial?: boolean | undefined;
}

export interface CompactedServer {
  readonly server: number;
  readonly before: ServerDisk;
  /** In a dry run, the same as `before`. */
  readonly after: ServerDisk;
  /** Why some space was not returned, as sentences. */
  readonly notes: readonly string[];
  /** False if an error kept the server from returning all that it could. */
  readonly isComplete: boolean;
}

/** The response of `POST /v1/cluster/compact`, which comes when all servers have finished. That can take minutes. */
export interface Compaction {
  /** The store's version. */
  readonly version: number;
  /** The oldest version that could be read before, and that can be read now (in a dry run: afterwards). */
  readonly oldestBefore: number;
  readonly oldestAfter: number;
  /** Why the history was not compacted, for example for lack of a quorum, or null. The servers remove their garbage regardless. */
  readonly historyError: string | null;
  /** Why more history stays than was asked for, as sentences. */
  readonly notes: readonly string[];
  readonly servers: readonly CompactedServer[];
  readonly silent: readonly MissingServer[];
}
