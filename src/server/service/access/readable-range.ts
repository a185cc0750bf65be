import type { Permissions } from '../../../state/access/permissions.ts';
import type { RangeEntry, RangePage, RangeQuery } from '../../../state/keys/range.ts';

/** The maximum number of readable subranges that one page covers. */
const PARTS_MAX = 256;

/**
 * Returns a page of the keys that the permissions allow reading (all keys if they are null). Unreadable
 * ranges are skipped without being scanned. The keys that a glob does not match are scanned, so a page can be short and end at one.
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
  for (let part of reverse ? parts.toReversed() : parts) {
    for (;;) {
      if (entries.length >= limit || bytes >= bytesMax || partsRead++ >= PARTS_MAX) {
        return { entries, next: reverse ? part.end : part.start };
      }
      const left = { limit: limit - entries.length, bytesMax: bytesMax - bytes };
      const page = read({ ...query, ...part, ...left });
      for (const { key, record } of page.entries) bytes += key.length + record.value.length;
      const readable = permissions.hasKeyPatterns
        ? page.entries.filter(({ key }) => permissions.may('read', key))
        : page.entries;
      entries.push(...readable);
      if (page.next === null) break;
      if (readable.length === page.entries.length) return { entries, next: page.next };
      part = reverse ? { start: part.start, end: page.next } : { start: page.next, end: part.end };
    }
  }
  return { entries, next: null };
}
