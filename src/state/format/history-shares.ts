import {
  databaseOf,
  databasePrefixes,
  DATABASES_MAX,
  DEFAULT_DATABASES,
  REDIS_PREFIX,
} from '../../api/redis/request.ts';
import type { KeyRange } from '../../api/transaction.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { namespaces, prefixRange } from './namespaces.ts';

/** The two logs of the history: `redis` has the entries of Redis keys, and `main` has all others, and those that release 3 wrote. */
export type Share = 'main' | 'redis';

/**
 * The keys that a reader of the history needs: all of them, or only those outside the Redis databases, which may reach back further.
 * `numbered` means `main` until the cluster reserves more than the default databases, and `all` from then on. That can happen while a
 * reader is open, so `History` decides it at each use.
 */
export type HistoryScope = 'all' | 'main' | 'numbered';

/** The keys that have a digit after the Redis prefix. */
const NUMBERED_KEYS = { start: `${REDIS_PREFIX}0`, end: `${REDIS_PREFIX}:` };
const DATABASE_RANGES = databasePrefixes(DEFAULT_DATABASES).map(prefixRange);

/** True for the keys of the `redis` log. */
export const isInRedisShare = (key: StateKey, reservedDatabases: number): boolean =>
  key[0] === namespaces.record ? databaseOf(key, reservedDatabases, 1) !== null : key[0] === namespaces.page;

export function scopeOfKey(key: string): HistoryScope {
  const database = databaseOf(key, DATABASES_MAX);
  return database === null ? 'main' : database < DEFAULT_DATABASES ? 'all' : 'numbered';
}

export function scopeOf(ranges: readonly KeyRange[]): HistoryScope {
  const overlaps = ({ start, end }: typeof NUMBERED_KEYS): boolean =>
    ranges.some((range) => range.start < end && (range.end === null || range.end > start));
  if (!overlaps(NUMBERED_KEYS)) return 'main';
  return DATABASE_RANGES.some(overlaps) ? 'all' : 'numbered';
}
