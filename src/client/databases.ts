/** The number of Redis databases that a cluster has. */
import { DEFAULT_DATABASES } from '../api/collections/commands.ts';
import { invalid } from '../common/errors.ts';
import type { CallOptions, Client } from './index.ts';

export async function databaseCount(client: Client, options: CallOptions = {}): Promise<number> {
  const settings = await client.settings.list(options);
  return settings.find(({ name }) => name === 'redisDatabases')?.value ?? DEFAULT_DATABASES;
}

/** Rejects if keys with the prefix of this database would not be Redis keys. A default database needs no request. */
export async function requireDatabase(client: Client, database: number, options: CallOptions): Promise<void> {
  if (database < DEFAULT_DATABASES) return;
  const count = await databaseCount(client, options);
  if (database >= count)
    throw invalid(
      `there is no Redis database ${database}: use a database from 0 to ${count - 1}, or raise the setting redisDatabases`,
    );
}
