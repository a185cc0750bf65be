/**
 * Redis clients call a key `sess:abc` that the store calls `redis/0/sess:abc`. URLs and requests have the store's name, and the
 * console shows the client's name with its database.
 */
import { DEFAULT_DATABASES, redisKeyOf } from '../../../api/collections/commands.ts';
import type { NamedKey } from '../../../api/http/top.ts';
import { databaseCount } from '../api/cluster.ts';
import { read } from '../api/keys.ts';
import { escapedOf, rawOf, textOfKey } from './key-text.ts';

export const REDIS = 'redis%2F';

/** The percent-encoded prefix of the keys of a database. It is empty for no database. */
export const prefixOfDatabase = (database: number | undefined): string =>
  database === undefined ? '' : `${REDIS}${database}%2F`;

/** Splits a percent-encoded key or prefix of the store into its Redis database, if it has one, and its name there. */
export function namedOf(key: string): NamedKey {
  const redis = redisKeyOf(rawOf(key), Math.max(databaseCount.value, DEFAULT_DATABASES));
  return redis === null ? { key } : { key: escapedOf(redis.name), database: redis.database };
}

/** The inverse of `namedOf`. */
export const storeKeyOf = ({ key, database }: NamedKey): string =>
  prefixOfDatabase(database) + escapedOf(rawOf(key));

export const titleOfDatabase = (database: number): string => `Redis db ${database}`;

/** The name that applications use for a key of the store. */
export const nameOfKey = (key: string): string => textOfKey(namedOf(key).key);

/** Names a key or prefix of the store where only plain text fits. */
export function labelOfKey(key: string): string {
  const { key: name, database } = namedOf(key);
  if (database === undefined) return textOfKey(name);
  return name === '' ? titleOfDatabase(database) : `${textOfKey(name)} (db ${database})`;
}

/** The option with which a command finds this key by its name, with a leading space. It is empty outside Redis. */
export function databaseOption(key: string): string {
  const { database } = namedOf(key);
  return database === undefined ? '' : ` --db ${database}`;
}

/** Finds the databases in which to look for a prefix as a Redis name: those that have keys that the user can read. */
export async function databasesFor(prefix: string, isFlat: boolean, signal: AbortSignal): Promise<number[]> {
  const isStoreName = prefix === '' || /^redis%2F\d*($|%2F)/.test(prefix);
  // A flat list of such a prefix has all Redis keys already.
  if (isStoreName || (isFlat && REDIS.startsWith(prefix))) return [];
  const fields = [`prefix=${REDIS}`, 'separators=%2F', 'only=folders', 'countMax=1'];
  const { response } = await read('v1/keys', fields, signal);
  const { folders = [] } = (await response.json()) as { readonly folders?: { readonly prefix: string }[] };
  return folders.flatMap((folder) => namedOf(folder.prefix).database ?? []).sort((a, b) => a - b);
}

/** Finds the databases that have keys with this prefix as their name, unless it also matches a key of the store. */
export async function databasesWithOnly(prefix: string, signal: AbortSignal): Promise<number[]> {
  const hasKeys = async (database?: number): Promise<boolean> => {
    const fields = [`prefix=${prefixOfDatabase(database)}${prefix}`, 'limit=1'];
    const { response } = await read('v1/keys', fields, signal);
    return ((await response.json()) as { readonly keys: readonly unknown[] }).keys.length > 0;
  };
  const databases = await databasesFor(prefix, true, signal);
  if (databases.length === 0 || (await hasKeys())) return [];
  const matches = await Promise.all(databases.map(hasKeys));
  return databases.filter((_, at) => matches[at]);
}
