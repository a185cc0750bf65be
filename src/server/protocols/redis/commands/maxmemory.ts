/** `maxmemory` and `maxmemory-policy`, which are the byte limit and the eviction policy of the quota on all Redis keys. */
import type { QuotaChange, QuotaLimits, ShownQuota } from '../../../../api/access-change.ts';
import { EVICTION_POLICIES } from '../../../../api/eviction-policies.ts';
import { parseMemory } from '../../../../api/redis/numbers.ts';
import { REDIS_PREFIX } from '../../../../api/redis/request.ts';
import type { ReadView } from '../../../service/kv-service.ts';
import { sizeFields, type Fields } from '../cluster-view.ts';
import type { RedisClient } from '../redis-client.ts';

const NO_EVICTION = 'noeviction';

export const MAXMEMORY_PARAMETERS = ['maxmemory', 'maxmemory-policy'];

export const maxmemoryParameters = (quota: ShownQuota | null): Fields => ({
  maxmemory: quota?.limits.bytes ?? 0,
  'maxmemory-policy': quota?.limits.evict ?? NO_EVICTION,
});

/**
 * Programs compare `used_memory` with `maxmemory`, so with a limit it reports what the limit counts. Queues check the policy, so it is
 * that of the client's database.
 */
export function maxmemoryInfo({ db }: RedisClient, view: ReadView | null): Fields {
  const quota = view?.redisQuota;
  return {
    ...(quota?.limits.bytes !== undefined && sizeFields('used_memory', quota.used.bytes)),
    ...sizeFields('maxmemory', quota?.limits.bytes ?? 0),
    maxmemory_policy: view?.redisEviction(db) ?? NO_EVICTION,
  };
}

/** Returns the limit that one of `MAXMEMORY_PARAMETERS` gives, or the reason why its value is invalid. */
export function parseMaxmemory(name: string, value: string): QuotaLimits | string {
  if (name === 'maxmemory') {
    const bytes = parseMemory(value);
    return bytes === null ? 'argument must be a memory value' : { bytes: bytes === 0 ? undefined : bytes };
  }
  const evict = EVICTION_POLICIES.find((policy) => policy === value.toLowerCase());
  return evict !== undefined || value.toLowerCase() === NO_EVICTION
    ? { evict }
    : `argument(s) must be one of the following: ${[...EVICTION_POLICIES, NO_EVICTION].join(', ')}`;
}

/** Keeps the quota's other limits. Returns null if there is nothing to change. */
export function maxmemoryChange(quota: ShownQuota | null, given: QuotaLimits): QuotaChange | null {
  const limits = { ...quota?.limits, ...given };
  // A history that is on is the default, and needs no quota.
  if (Object.values(limits).some((limit) => limit !== undefined && limit !== true))
    return { action: 'set-quota', prefix: REDIS_PREFIX, ...limits };
  return quota === null ? null : { action: 'remove-quota', prefix: REDIS_PREFIX };
}
