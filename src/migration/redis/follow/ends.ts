import type { Reporter } from '../../../common/reporter.ts';
import type { ImportTarget } from '../import-target.ts';
import type { Side } from '../key-reader.ts';
import type { MasterCheck } from '../master-check.ts';
import type { RedisConnection } from '../redis-connection.ts';
import type { Selection } from '../selection.ts';
import type { ImportHealth } from './health.ts';
import type { IgnoredWrites } from './ignored-writes.ts';
import type { Switchover } from './switchover.ts';

/** What the steps of a live import share. */
export interface LiveEnds {
  readonly source: RedisConnection;
  /** The source with its clock. */
  readonly side: Side;
  readonly master: MasterCheck;
  readonly target: ImportTarget;
  readonly selection: Selection;
  readonly ignored: IgnoredWrites;
  readonly health: ImportHealth;
  readonly switchover: Switchover;
  readonly reporter: Reporter;
}
