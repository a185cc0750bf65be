/** Resolves the moments that users name. */
import type { Client, Moment } from './index.ts';
import { KvClient } from './kv-client.ts';
import type { Bytes } from './options.ts';
import { RangeReader } from './range-reader.ts';
import { rangeBounds } from './selection.ts';

/** Without `at`, returns the current version. A duration would name a later one with each request. The user must be allowed to read some keys with the prefix. */
export async function versionAt(
  client: Client,
  prefix: Bytes,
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
