/** What the history can bring back. */
import { KvraftError } from '../../common/errors.ts';
import { call, redisKeyOf, type CollectionType, type RedisKey } from '../collections/commands.ts';
import type { Source } from '../collections/read.ts';
import type { Quota } from '../http/access.ts';
import { includesRange, rangeOf, type KeyRange } from '../transaction.ts';
import type { KeyStore } from './key-store.ts';

/** The TTL of an earlier value whose time has passed. */
export const PASSED_TTL_MS = 1;

export interface HistoryParts {
  /** The ranges that have a history. */
  readonly parts: readonly KeyRange[];
  /** The prefixes between them, whose history a quota turns off. */
  readonly skipped: readonly string[];
}

/** Divides the keys with the prefix by whether they have a history. `quotas` are in the order of their prefixes. */
export function historyParts(quotas: readonly Quota[], prefix: string): HistoryParts {
  const [parts, skipped]: [KeyRange[], string[]] = [[], []];
  let rest: KeyRange = rangeOf(prefix);
  for (const quota of quotas) {
    if (quota.history !== false) continue;
    if (prefix.startsWith(quota.prefix)) return { parts: [], skipped: [prefix] };
    const gap = rangeOf(quota.prefix);
    if (!includesRange(rest, gap)) continue;
    parts.push({ start: rest.start, end: gap.start });
    skipped.push(gap.start);
    if (gap.end === rest.end) return { parts, skipped };
    rest = { start: gap.end as string, end: rest.end };
  }
  return { parts: [...parts, rest], skipped };
}

/** Like `historyParts`, but throws `COMPACTED` if no key with the prefix has a history. */
export async function partsWithHistory(store: KeyStore, prefix: string): Promise<HistoryParts> {
  const found = historyParts(await store.quotas(), prefix);
  if (found.parts.length > 0) return found;
  throw new KvraftError(
    'COMPACTED',
    'these keys cannot be reverted, because a quota turns their history off',
  );
}

/** The collection at a key of the store, at a version or now. */
export const sourceOf = (store: KeyStore, key: string, type: CollectionType, at?: number): Source => ({
  ...(redisKeyOf(key) as RedisKey),
  type,
  send: store.redisReader(at),
});

/** Returns the reason why the history cannot provide the elements of an earlier collection, or null if it can. */
export async function lossOf({ send, database, name }: Source): Promise<string | null> {
  try {
    await call(send, database, ['EXISTS', name]);
    return null;
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    if (error.code === 'WRONG_TYPE') return error.message.replace(/^WRONGTYPE /, '');
    throw error;
  }
}
