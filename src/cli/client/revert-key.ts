import type { Client, KeyEntry, StoredValue } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';

/**
 * Restores a key to an earlier value, or deletes it if `before` is null. Fails if the key has changed since
 * `now` was read. Resolves with the new version, or with null if the key was deleted.
 */
export async function revertKey(
  client: Client,
  key: string | Uint8Array,
  before: StoredValue | null,
  now: KeyEntry | null,
  signal: AbortSignal,
): Promise<{ readonly version: number } | null> {
  if (before === null) {
    if (now !== null) await client.delete(key, { signal, ifVersion: now.version });
    return null;
  }
  const condition = now === null ? ({ ifAbsent: true } as const) : { ifVersion: now.version };
  return KvClient.bringingBack(client).put(key, before.value, { signal, flags: before.flags, ...condition });
}
