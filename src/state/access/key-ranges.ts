/** Sets of keys, as sorted, disjoint ranges. */
import type { KeyRange } from '../../api/access-change.ts';
import { intersectionOf } from '../../api/transaction.ts';

export function hasKey(ranges: readonly KeyRange[], key: string): boolean {
  const own = lastFrom(ranges, key);
  return own !== undefined && (own.end === null || key < own.end);
}

/** Whether the set has every key from `start` to `end` (exclusive, or null for no upper bound). */
export function hasRange(ranges: readonly KeyRange[], start: string, end: string | null): boolean {
  const own = lastFrom(ranges, start);
  return own !== undefined && (own.end === null || (end !== null && end <= own.end));
}

export const partsWithin = (ranges: readonly KeyRange[], range: KeyRange): KeyRange[] =>
  ranges.flatMap((own) => intersectionOf(own, range) ?? []);

/** Finds the last of the sorted ranges that starts at or before a key. */
function lastFrom(ranges: readonly KeyRange[], key: string): KeyRange | undefined {
  let low = 0;
  for (let high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as KeyRange).start <= key) low = middle + 1;
    else high = middle;
  }
  return low === 0 ? undefined : ranges[low - 1];
}

/** Merges ranges into sorted, disjoint ranges that cover the same keys. */
export function joined(ranges: readonly KeyRange[]): KeyRange[] {
  const kept: KeyRange[] = [];
  for (const { start, end } of ranges.toSorted((a, b) => (a.start < b.start ? -1 : 1))) {
    const last = kept.at(-1);
    if (last === undefined || (last.end !== null && last.end < start)) kept.push({ start, end });
    else if (last.end !== null && (end === null || end > last.end)) {
      kept[kept.length - 1] = { start: last.start, end };
    }
  }
  return kept;
}
