/** Reads earlier versions of Redis collections, and resolves the moments that users name. */
import { textOf } from '../../base/byte-strings.ts';
import { call, redisKeyOf, type CollectionType, type RedisKey } from '../../api/collections/commands.ts';
import type { Source } from '../../api/collections/read.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Client, Moment } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { RangeReader } from '../../client/range-reader.ts';
import { rangeBounds } from '../../client/selection.ts';
import { redisOf } from '../../client/collections.ts';

export const RESTORE_HINT = 'use kvraft restore --to with a continuous backup';

/** The TTL of an earlier value whose time has passed. */
export const PASSED_TTL_MS = 1;

/** Without `at`, returns the current version. A duration would name a later one with each request. The user must be allowed to read some keys with the prefix. */
export async function versionAt(
  client: Client,
  prefix: string,
  at: Moment | undefined,
  signal: AbortSignal,
): Promise<number> {
  await using keys = client.keys({ prefix, ...(at !== undefined && { at }), limit: 1, signal });
  return await keys.version;
}

/** Like `versionAt`, but a version in the middle of a request that deletes keys gives the version before that request. */
export async function versionBeforeDeletion(
  client: Client,
  prefix: string,
  at: Moment,
  signal: AbortSignal,
): Promise<number> {
  if (typeof at !== 'number') return versionAt(client, prefix, at, signal);
  const parts = KvClient.partsOf(client);
  const past = { version: at, beforeDeletion: true } as const;
  const options = { past, stale: false, keysOnly: true, timeoutMs: parts.timeoutMs, signal };
  await using keys = new RangeReader(parts, { ...rangeBounds({ prefix, limit: 1 }), ...options }, () => null);
  return await keys.version;
}

/** The collection at a key of the store, at a version or now. */
export function sourceOf(
  client: Client,
  key: Uint8Array,
  type: CollectionType,
  signal: AbortSignal,
  at?: number,
): Source {
  const { send } = redisOf(client, signal, at === undefined ? {} : { at });
  return { ...(redisKeyOf(textOf(key)) as RedisKey), type, send };
}

/** Returns the reason why the history cannot provide the elements of an earlier collection, or null if it can. */
export async function lossOf({ send, database, name }: Source): Promise<string | null> {
  try {
    await call(send, database, ['EXISTS', name]);
    return null;
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    if (error.code === 'WRONG_TYPE') return error.message.replace(/^WRONGTYPE /, '');
    if (error.code === 'UNSUPPORTED_VERSION') return 'the history keeps no elements before cluster version 4';
    throw error;
  }
}
