/** Counts the writes to Redis, so that an import or an export notices other writers. */
import type { Commands } from '../../api/collections/commands.ts';
import { containerOf } from '../../state/redis/command.ts';
import { commands } from '../../state/redis/table.ts';
import type { RedisInfo } from './redis-info.ts';

/** The number of write commands that one Redis process has run, including those in scripts. */
export interface WriteCount {
  readonly runId: string;
  readonly writes: number;
}

/** Without subcommands, because Redis 6.2 does not count them separately, and therefore without FUNCTION, which also reads. */
const WRITES: ReadonlySet<string> = new Set([
  ...commands
    .filter(({ access, isScripting }) => access === 'write' && !isScripting)
    .map(({ name }) => containerOf(name).toUpperCase()),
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
