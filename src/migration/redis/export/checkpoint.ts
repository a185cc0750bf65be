/** The one key that an export keeps in Redis, and the count with which it notices other writers. */
import type { Commands, RedisReply } from '../../../api/collections/commands.ts';
import { commands } from '../../../state/redis/table.ts';
import type { RedisInfo } from '../redis-info.ts';

/** In the lowest exported database. Its value is a `ExportCheckpoint` in JSON. */
export const CHECKPOINT_KEY = 'kvraft:export';

/** A state of kvraft. */
export interface ClusterPosition {
  /** Identifies the cluster and its last restore. */
  readonly source: string;
  readonly version: number;
  /** When the state was current. */
  readonly time: string;
}

/** The number of write commands that one Redis process has run, including those in scripts. */
export interface WriteCount {
  readonly runId: string;
  readonly writes: number;
}

export interface ExportCheckpoint extends ClusterPosition, WriteCount {
  /**
   * - `copying`: Redis has a mix of old and new keys.
   * - `consistent`: Redis has the state at this position.
   * - `abandoned`: other clients have written to Redis since.
   */
  readonly state: 'copying' | 'consistent' | 'abandoned';
  readonly databases: string;
  /** Identifies a run of the command. */
  readonly owner: string;
  /** Numbers the transactions of the owner. */
  readonly sequence: number;
}

export function parseExportCheckpoint(reply: RedisReply | undefined): ExportCheckpoint | null {
  try {
    const parsed = JSON.parse(reply as string) as ExportCheckpoint | null;
    return typeof parsed?.owner === 'string' ? parsed : null;
  } catch {
    return null;
  }
}

/** Redis 6.2 does not count subcommands separately. */
const containerOf = (name: string): string => name.split('|', 1)[0] as string;

const WRITES: ReadonlySet<string> = new Set([
  ...commands.filter(({ access }) => access === 'write').map(({ name }) => containerOf(name).toUpperCase()),
  'SWAPDB',
]);

/** The names must be in upper case. */
export const writesIn = (sent: Commands): number =>
  sent.reduce((sum, [name = '']) => sum + Number(WRITES.has(name)), 0);

/** Needs the sections `server` and `commandstats`. */
export function writeCountOf(fields: RedisInfo['fields']): WriteCount {
  let writes = 0;
  for (const [field, value] of fields) {
    const name = /^cmdstat_(.*)/.exec(field)?.[1];
    if (name !== undefined && WRITES.has(containerOf(name).toUpperCase()))
      writes += Number(/^calls=(\d+)/.exec(value)?.[1] ?? 0);
  }
  return { runId: fields.get('run_id') ?? '', writes };
}

export const hasWritesSince = (earlier: WriteCount, now: WriteCount): boolean =>
  now.writes > (now.runId === earlier.runId ? earlier.writes : 0);
