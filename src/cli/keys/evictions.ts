import { lineText } from '../../base/escape.ts';
import type { Client, QuotaInfo } from '../../client/index.ts';
import { hasCode } from '../../common/errors.ts';

/** Runs a command that copies data into the cluster, and then warns about each quota that may have evicted some of it. A cluster that `isRestoring` would not list its quotas before. */
export async function warningOfEvictions<T>(
  client: Client,
  copy: () => Promise<T>,
  isRestoring = false,
): Promise<T> {
  const before = isRestoring ? new Map<string, QuotaInfo>() : await evictingQuotas(client);
  const result = await copy();
  for (const [prefix, { keys, bytes, eviction }] of await evictingQuotas(client)) {
    const isAbove = [keys, bytes].some(({ used, max }) => used > (max ?? Infinity));
    if (isAbove || eviction?.evicted !== (before.get(prefix)?.eviction?.evicted ?? 0))
      console.error(
        `kvraft: warning: the quota on "${prefix}" is evicting keys, which can include the new ones: see kvraft quota list`,
      );
  }
  return result;
}

async function evictingQuotas(client: Client): Promise<Map<string, QuotaInfo>> {
  const quotas = await client.quotas.list().catch((error: unknown) => {
    // A full restore refuses this request until it is complete, and can then have replaced the users.
    if (
      (['UNSUPPORTED_VERSION', 'RESTORING', 'UNAUTHENTICATED'] as const).some((code) => hasCode(error, code))
    )
      return [];
    throw error;
  });
  const evicting = quotas.filter(({ eviction }) => eviction !== undefined);
  return new Map(evicting.map((quota) => [lineText(Buffer.from(quota.prefix)), quota]));
}
