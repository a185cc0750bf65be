/** `repairs.json` in a data directory lists the latest automatic repairs, oldest first. A rebuild leaves it in place. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import type { Logger } from '../../base/logger.ts';
import type { Clock } from '../../base/clock.ts';
import { readTextOn, type Vfs } from '../../storage/wal/vfs.ts';
import { discard, replacedIn } from '../members/rebuild.ts';
import type { DiscardableSpace } from './repair-rules.ts';

/** A disk that needs more repairs is failing, and each one costs the leader a snapshot. */
const REPAIRS_PER_HOUR_MAX = 3;
const DATE_MS_MAX = 8.64e15;
const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
/** Marks a subdirectory that a repair has created, unlike those of `--rebuild`, and describes its damage. */
const NOTE = 'damage.txt';

export interface Repair {
  /** Unix time in milliseconds. */
  readonly at: number;
  readonly damage: string;
}

export interface RepairHost {
  readonly clock: Clock;
  readonly vfs: Vfs;
  /** The free space of a directory's disk. */
  readonly freeIn: (directory: string) => number;
  /** Like `Vfs.removeAll`, without blocking. */
  readonly removeLarge: (path: string) => Promise<void>;
  readonly bytesIn: typeof bytesIn;
}

const pathOf = (directory: string): string => join(directory, 'repairs.json');

/** A missing or damaged file counts as empty. */
export function readRepairs(directory: string, vfs: Vfs): Repair[] {
  try {
    const repairs = JSON.parse(readTextOn(vfs, pathOf(directory))) as Repair[];
    return repairs.filter(({ at, damage }) => at > 0 && at < DATE_MS_MAX && typeof damage === 'string');
  } catch {
    return [];
  }
}

/** Why no further repair is allowed now, or an empty string. */
export function repairLimit(directory: string, { clock, vfs }: RepairHost): string {
  const recent = readRepairs(directory, vfs).filter(({ at }) => Math.abs(clock.wallMs() - at) < HOUR_MS);
  if (recent.length < REPAIRS_PER_HOUR_MAX) return '';
  return `it was repaired ${recent.length} times within an hour: replace its disk, or delete ${pathOf(directory)} to try again`;
}

/** Why the disk cannot hold a second copy of the data, or an empty string. A rebuild that fills the disk never finishes. */
export function spaceObstacle(directory: string, { vfs, freeIn, bytesIn }: RepairHost): string {
  const needed = bytesIn([join(directory, 'state'), join(directory, 'log')]);
  const reclaimed = bytesIn(damagedCopies(directory, vfs));
  // The new identity is written before the earlier copies are deleted.
  const missing = Math.max(needed - reclaimed, MIB) - freeIn(directory);
  return missing <= 0
    ? ''
    : `a second copy of its data needs ${Math.ceil(missing / MIB)} MiB more disk space`;
}

/**
 * The free space of a server's disk, and what `discardWithCopies` would add to it. Of the log, only the `logBytes` of its entries
 * count, because a new log allocates files too. They can take most of a disk on which checkpoints fail. What the
 * state's directory holds beyond `stateBytes` is a snapshot in transfer, whose space is available for that snapshot.
 */
export function discardableSpace(
  directory: string,
  { vfs, freeIn, bytesIn }: RepairHost,
  logBytes: number,
  stateBytes = Infinity,
): DiscardableSpace {
  const damaged = damagedCopies(directory, vfs);
  const storedBytes = bytesIn([join(directory, 'state')]);
  const stagedBytes = Math.max(0, storedBytes - stateBytes);
  return {
    freeBytes: freeIn(directory) + stagedBytes,
    discardedBytes: storedBytes - stagedBytes + bytesIn(damaged) + logBytes,
    keptBytes: bytesIn(replacedIn(directory, vfs).filter((copy) => !damaged.includes(copy))),
  };
}

/** Deletes a lagging server's data, and the damaged copies of earlier repairs. */
export function discardWithCopies(directory: string, logger: Logger, vfs: Vfs): void {
  for (const copy of damagedCopies(directory, vfs)) vfs.removeAll(copy);
  discard(directory, logger, vfs);
}

const damagedCopies = (directory: string, vfs: Vfs): string[] =>
  replacedIn(directory, vfs).filter((copy) => vfs.exists(join(copy, NOTE)));

/** The total size of these files and directories. Missing ones count as empty. */
export function bytesIn(paths: readonly string[]): number {
  let bytes = 0;
  for (const path of paths) {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats?.isDirectory() === true) bytes += bytesIn(readdirSync(path).map((name) => join(path, name)));
    else bytes += stats?.size ?? 0;
  }
  return bytes;
}

/**
 * Records the repair that has just moved the data aside, and deletes the damaged copies of earlier repairs, which would
 * fill the disk. `earlier` is the result of `replacedIn` before the repair.
 */
export async function recordRepair(
  directory: string,
  damage: string,
  earlier: readonly string[],
  { clock, vfs, removeLarge }: RepairHost,
  logger: Logger,
): Promise<void> {
  const repairs = [...readRepairs(directory, vfs), { at: clock.wallMs(), damage }].slice(
    -REPAIRS_PER_HOUR_MAX,
  );
  try {
    vfs.replace(pathOf(directory), `${JSON.stringify(repairs, null, 2)}\n`);
    for (const copy of replacedIn(directory, vfs))
      if (!earlier.includes(copy)) vfs.replace(join(copy, NOTE), `${damage}\n`);
    for (const copy of damagedCopies(directory, vfs)) if (earlier.includes(copy)) await removeLarge(copy);
  } catch (error) {
    FailureLog.of(logger, clock).failed('repair-record', `cannot record the repair: ${messageOf(error)}`);
  }
}
