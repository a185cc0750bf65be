/** Redis clients call a key `sess:abc` that the store calls `redis/0/sess:abc`. The search field accepts both names. */
import { redisKeyOf } from '../../../api/collections/commands.ts';
import { read } from '../api/keys.ts';
import { rawOf } from './key-text.ts';

const REDIS = 'redis%2F';

/** The percent-encoded prefix of the keys of a database. */
export const prefixOfDatabase = (database: number): string => `${REDIS}${database}%2F`;

/** Finds the databases in which to look for a prefix as a Redis name: those that have keys that the user can read. */
export async function databasesFor(prefix: string, isFlat: boolean, signal: AbortSignal): Promise<number[]> {
  const isStoreName = prefix === '' || /^redis%2F\d*($|%2F)/.test(prefix);
  // A flat list of such a prefix has all Redis keys already.
  if (isStoreName || (isFlat && REDIS.startsWith(prefix))) return [];
  const fields = [`prefix=${REDIS}`, 'separators=%2F', 'only=folders', 'countMax=1'];
  const { response } = await read('v1/keys', fields, signal);
  const { folders = [] } = (await response.json()) as { readonly folders?: { readonly prefix: string }[] };
  return folders.flatMap((folder) => redisKeyOf(rawOf(folder.prefix))?.database ?? []).sort((a, b) => a - b);
}
