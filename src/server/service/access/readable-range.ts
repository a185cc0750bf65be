import type { Permissions } from '../../../state/access/permissions.ts';
import type { RangeEntry, RangePage, RangeQuery } from '../../../state/keys/range.ts';

/** The maximum number of readable subranges that one page covers. */
const PARTS_MAX = 256;

/**
 * Returns a page of the keys that the permissions allow reading (all keys if they are null). Unreadable
 * ranges are skipped without being scanned.
 */
export function readableRange(
  permissions: Permissions | null,
  query: RangeQuery,
  read: (query: RangeQuery) => RangePage,
): RangePage {
  if (permissions === null || permissions.mayAll('read')) return read(query);
  const { reverse = false, limit, bytesMax } = query;
  const entries: RangeEntry[] = [];
  let bytes = 0;
  let partsRead = 0;
  const parts = permissions.partsOf('read', query);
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
