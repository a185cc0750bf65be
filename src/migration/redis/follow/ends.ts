import type { Reporter } from '../../../common/reporter.ts';
import type { ImportTarget } from '../import-target.ts';
import type { Side } from '../key-reader.ts';
import type { RedisConnection } from '../redis-connection.ts';
import type { IgnoredWrites } from './ignored-writes.ts';
import type { Switchover } from './switchover.ts';

/** What the steps of a live import share. */
export interface LiveEnds {
  readonly source: RedisConnection;
  /** The source with its clock. */
  readonly side: Side;
  /** Opens another connection to the source. */
  readonly connect: () => RedisConnection;
  readonly target: ImportTarget;
  /** The databases that the user has named, or null for all. */
  readonly chosen: readonly number[] | null;
  readonly ignored: IgnoredWrites;
  readonly switchover: Switchover;
  readonly reporter: Reporter;
}
