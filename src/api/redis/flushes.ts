/** The record that a cluster keeps of its latest flushes, so that `kvraft undo --flush` can find them. From release 6. */

/** A FLUSHDB or FLUSHALL that has deleted keys. */
export interface Flush {
  /** The last version before its request. */
  readonly versionBefore: number;
  /** Unix time on the cluster's clock. */
  readonly timeMs: number;
  /** Null for FLUSHALL. */
  readonly database: number | null;
  readonly keys: number;
  /** Empty if the client has not authenticated. */
  readonly user: string;
}

/** The limit for each database keeps one that is flushed regularly from displacing the records of the others. */
const KEPT = { all: 32, ofDatabase: 4 } as const;

/** Returns the flushes to keep after a new one, oldest first. */
export function withFlush(flushes: readonly Flush[], flush: Flush): Flush[] {
  const displaced = flushes.filter(({ database }) => database === flush.database).at(-KEPT.ofDatabase);
  return [...flushes.filter((each) => each !== displaced), flush].slice(-KEPT.all);
}
