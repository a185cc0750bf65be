/** Runs `kvraft import redis`, and prints its results. */
import type { Command } from 'commander';
import { counted } from '../../base/counted.ts';
import { databaseCount } from '../../client/databases.ts';
import { invalid } from '../../common/errors.ts';
import { warningOfEvictions } from '../keys/evictions.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import { parseDatabase } from '../keys/key-naming.ts';
import { createReporter } from '../program/reporter.ts';
import { DatabaseMap } from '../../migration/database-map.ts';
import type { CheckReport } from '../../migration/redis/check.ts';
import { Switchover } from '../../migration/redis/follow/switchover.ts';
import type { ImportOptions } from '../../migration/redis/options.ts';
import { RedisConnection } from '../../migration/redis/redis-connection.ts';
import { checkImport, detachImport, importRedis } from '../../migration/redis/import-redis.ts';
import { Selection } from '../../migration/redis/selection.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { withPasswords } from './redis-options.ts';
import { untilStopped } from './until-stopped.ts';

export interface RedisImportFlags extends ImportOptions {
  readonly check?: true;
  readonly detach?: true;
  readonly mapDb?: readonly (readonly [from: number, to: number])[];
}

export async function runRedisImport(
  url: string | undefined,
  options: RedisImportFlags,
  command: Command,
): Promise<void> {
  if (options.ignoreWrites !== undefined && !options.follow)
    throw invalid('--ignore-writes requires --follow');
  if (options.detach) return detach(command);
  if (url === undefined) throw invalid('the URL of Redis is missing, such as redis://host:6379');
  const source = new RedisConnection(url, withPasswords(options));
  const chosen = options.db ?? (source.database === null ? null : [parseDatabase(String(source.database))]);
  const map = new DatabaseMap(options.mapDb);
  await using client = await connectBy(command);
  const selection = new Selection(chosen, map, await databaseCount(client));
  const reporter = createReporter({}, '');
  const run = async (stop: AbortSignal): Promise<void> => {
    const switchover = new Switchover(stop, reporter);
    switchover.signal.addEventListener('abort', () => source.close());
    const ends = { source, client, selection, switchover, reporter };
    const running = options.check
      ? checkImport(ends).then(printCheck)
      : warningOfEvictions(client, () => importRedis(ends, options));
    // The connections wrap the signal's reason in errors of their own.
    const hasSucceeded = await running.finally(() => switchover.signal.throwIfAborted());
    if (!hasSucceeded) process.exitCode = exitCodes.failed;
  };
  await untilStopped({ run, close: () => source.close(), advice: 'run the import again', graceMs: Infinity });
}

/** Returns true if the check has found no problem. */
function printCheck({ types, replication, losses, warnings, unknown }: CheckReport): boolean {
  const counts = Array.from(types, ([type, count]) => `${type} ${count}`).sort();
  console.log(`keys: ${counts.join(', ') || 'none'}`);
  console.log(`replication: ${replication}`);
  for (const loss of losses) console.log(`cannot copy: ${loss}`);
  for (const warning of warnings) console.log(`warning: ${warning}`);
  if (unknown.length > 0)
    console.log(`not checked, because Redis does not reveal them: ${unknown.join(', ')}`);
  console.log(`found ${counted(losses.length + warnings.length, 'problem')}`);
  return losses.length + warnings.length === 0;
}

async function detach(command: Command): Promise<void> {
  await using client = await connectBy(command);
  const isWhole = await detachImport(client);
  console.error(
    `detached: kvraft accepts writes again, and ${isWhole ? 'may lack the last writes of Redis' : 'its copy may be INCOMPLETE'}`,
  );
  if (!isWhole) process.exitCode = exitCodes.failed;
}
