import { DATABASE_PREFIXES, databaseOf, REDIS_PREFIX } from '../../api/redis/request.ts';
import type { KeyRange } from '../../api/transaction.ts';
import type { StateKey } from '../../replication/store/store.ts';
import { namespaces, prefixRange } from './namespaces.ts';

/** The two logs of the history: `redis` has the entries of Redis keys from release 4 on, and `main` has all others. */
export type Share = 'main' | 'redis';

/** The keys that a reader of the history needs: all of them, or only those outside the Redis databases, which may reach back further. */
export type HistoryScope = 'all' | 'main';

const REDIS_KEYS = prefixRange(REDIS_PREFIX);
const DATABASE_RANGES = DATABASE_PREFIXES.map(prefixRange);

/** True for the keys of the `redis` log. */
export const isInRedisShare = (key: StateKey): boolean =>
  key[0] === namespaces.record ? databaseOf(key, 1) !== null : key[0] === namespaces.page;

export const scopeOfKey = (key: string): HistoryScope => (databaseOf(key) === null ? 'main' : 'all');

export function scopeOf(ranges: readonly KeyRange[]): HistoryScope {
  const overlaps = ({ start, end }: typeof REDIS_KEYS): boolean =>
    ranges.some((range) => range.start < end && (range.end === null || range.end > start));
  return overlaps(REDIS_KEYS) && DATABASE_RANGES.some(overlaps) ? 'all' : 'main';
}
