/** The values of Redis's `maxmemory-policy` that evict. */
export const EVICTION_POLICIES = [
  'volatile-lru',
  'volatile-lfu',
  'volatile-random',
  'volatile-ttl',
  'allkeys-lru',
  'allkeys-lfu',
  'allkeys-random',
] as const;

/** Which keys a quota evicts: all, or only those with a TTL, and which of them first. */
export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];

export const isEvictionPolicy = (value: unknown): value is EvictionPolicy =>
  EVICTION_POLICIES.some((policy) => policy === value);
