import type { Permissions } from '../../kv/access/permissions.ts';
import type { RangeEntry, RangePage, RangeQuery } from '../../kv/range.ts';

/** Parts that one page is put together from, at most. */
const PARTS_MAX = 256;

/**
 * A page of the keys that somebody may read, as if there were no others; null: he may read all. What he may not read is not walked
 * over.
 */
export function readableRange(
  rights: Permissions | null,
  query: RangeQuery,
  read: (query: RangeQuery) => RangePage,
): RangePage {
  if (rights === null || rights.mayAll('read')) return read(query);
  const { reverse = false, limit, bytesMax } = query;
  const entries: RangeEntry[] = [];
  let bytes = 0;
  let partsRead = 0;
  const parts = rights.partsOf('read', query);
  for (const part of reverse ? parts.toReversed() : parts) {
    if (entries.length >= limit || bytes >= bytesMax || partsRead++ >= PARTS_MAX) {
      return { entries, next: reverse ? part.end : part.start };
    }
    const left = { limit: limit - entries.length, bytesMax: bytesMax - bytes };
    const page = read({ ...query, ...part, ...left });
    for (const { key, record } of page.entries) bytes += key.length + record.value.length;
    entries.push(...page.entries);
    if (page.next !== null) return { entries, next: page.next };
  }
  return { entries, next: null };
}
