/** Applies the directive `databases`. Earlier versions started whatever its value, so what cannot be applied gives a warning. */
import { databaseNumbers, DATABASES_MAX, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import { redisOf } from '../../client/collections.ts';
import { databaseCount } from '../../client/databases.ts';
import type { Client } from '../../client/index.ts';
import { hasCode } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import { databaseSizes } from '../../migration/redis/import-target.ts';

interface Outcome {
  readonly count: number;
  readonly warning: string | null;
}

/** Adds databases before a load. It removes none, because the files can have keys in any default database. */
export async function prepareDatabases(client: Client, wanted: number): Promise<void> {
  if (wanted > DEFAULT_DATABASES) await setDatabases(client, wanted);
}

/** Resolves with the number of databases that the server has now. */
export async function applyDatabases(client: Client, wanted: number, logger: FailureLog): Promise<number> {
  const { count, warning } = await setDatabases(client, wanted);
  if (warning !== null) logger.ignoring('databases', warning);
  return count;
}

/** It writes only if the number differs, because a server with a full disk must start. */
async function setDatabases(client: Client, wanted: number): Promise<Outcome> {
  const current = await databaseCount(client);
  const outcome = (count: number, reason: string): Outcome => ({
    count,
    warning:
      count === wanted ? null : `databases is ${wanted}, but the server has ${count}, because ${reason}`,
  });
  if (wanted === 0) return { count: current, warning: 'ignoring databases: expected a positive number' };
  const isLowered = wanted < current;
  const count = isLowered ? await lowestCount(client, wanted, current) : Math.min(wanted, DATABASES_MAX);
  try {
    if (count !== current) await client.settings.set('redisDatabases', count);
  } catch (error) {
    if (!hasCode(error, 'EXISTS')) throw error;
    return outcome(
      current,
      isLowered
        ? 'a live import writes to the others: complete it, and restart the server'
        : `keys of other protocols have the prefix of a new database, such as redis/${current}/: move or delete them, and restart the server`,
    );
  }
  return outcome(
    count,
    isLowered
      ? `database ${count - 1} has keys: raise databases, or flush that database and restart the server`
      : 'that is the limit',
  );
}

/** The lowest number from `wanted` on that hides no key. */
async function lowestCount(client: Client, wanted: number, current: number): Promise<number> {
  const { send } = redisOf(client, new AbortController().signal);
  const sizes = await databaseSizes(send, databaseNumbers(current).slice(wanted));
  return wanted + 1 + sizes.findLastIndex((size) => size > 0);
}
