/** The record that a cluster keeps of its latest flushes, so that `kvraft undo --flush` can find them. */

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

/** The flush that has deleted the most keys, and among equals the latest. */
export const largestOf = (flushes: readonly Flush[]): Flush | undefined =>
  flushes.toSorted((a, b) => a.keys - b.keys).at(-1);

/** Returns the flushes to keep after a new one, oldest first. Small flushes never displace the largest. */
export function withFlush(flushes: readonly Flush[], flush: Flush): Flush[] {
  const trimmed = (all: readonly Flush[], group: readonly Flush[], max: number): Flush[] => {
    const largest = largestOf(group);
    const displaced = group.length > max ? group.find((each) => each !== largest) : undefined;
    return all.filter((each) => each !== displaced);
  };
  const all = [...flushes, flush];
  const kept = trimmed(
    all,
    all.filter(({ database }) => database === flush.database),
    KEPT.ofDatabase,
  );
  return trimmed(kept, kept, KEPT.all);
}
