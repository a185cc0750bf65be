/**
 * The readers that turn a watch's next changes into a page for its client. Each reads a bounded amount, and
 * applies the read scope.
 */
import type { KeyRange } from '../../../api/access-change.ts';
import { KvraftError } from '../../../common/errors.ts';
import { ANY_KEY, type Change, type ChangeEvent } from '../../../state/format/change-event.ts';
import { intersectionOf } from '../../../api/transaction.ts';
import { scopeOf } from '../../../state/format/history-shares.ts';
import type { WatchHub } from './hub.ts';
import type { ReadScope } from './read-scope.ts';

const SUMMARY_CHANGES_MAX = 16_384;

/** The position and filter of a watch. */
export interface Cursor {
  readonly hub: WatchHub;
  readonly ranges: readonly KeyRange[];
  readonly scope: ReadScope;
  readonly withPrevious: boolean;
  readonly next: number;
  /** The version of the store when the client began to watch. */
  readonly since: number;
  covers(key: string): boolean;
}

export interface Page {
  /** An empty page is delivered only as a progress notification. */
  readonly isEmpty: boolean;
  /** The first version after the page. */
  readonly next: number;
  /** True if the page ends inside a transaction, where there is no progress to report. */
  readonly isOpen?: boolean;
}

/** What ends a watch: `compacted` if the changes at the cursor are no longer kept, or the error of `unlessWithheld`. */
export type NoPage = 'compacted' | KvraftError;

export const isNoPage = (page: Page | NoPage): page is NoPage =>
  page === 'compacted' || page instanceof KvraftError;

export type PageReader<P extends Page> = (cursor: Cursor) => P | NoPage;

export interface ChangePage extends Page {
  readonly changes: readonly ChangeEvent[];
}

/** One change always fits in a page. */
export interface PageLimits {
  readonly changesMax: number;
  readonly bytesMax: number;
}

export const bytesOf = ({ key, record, previous }: ChangeEvent): number =>
  key.length + (record?.value.length ?? 0) + (previous?.value.length ?? 0);

const isEvent = (change: Change): change is ChangeEvent => change.type !== 'announcement';

/** Whether a change has a value that a quota withholds from this watch, because it may have been gone before the watch began. */
function isWithheld({ hub, since }: Cursor, { version, key, record, previous }: ChangeEvent): boolean {
  if (version > since) return false;
  return [record, previous].some(
    (each) => each != null && each.value.length > 0 && hub.machine.withheld.has(key, each.version),
  );
}

/** Replaces a page that has such a change with an error, whose `version` is the first after the withheld values. */
export function unlessWithheld<P extends ChangePage>(cursor: Cursor, page: P | 'compacted'): P | NoPage {
  const { withheld } = cursor.hub.machine;
  if (page === 'compacted' || withheld.isEmpty) return page;
  const change = page.changes.find((each) => isWithheld(cursor, each));
  if (change === undefined) return page;
  const message = `${withheld.reasonFor(change.key)}: read the keys again, and watch from there`;
  return new KvraftError('COMPACTED', message, { version: cursor.since + 1 });
}

/** The parts of the watched ranges in which a flush or an announcement has hidden keys. Empty for any other change. */
export function hiddenRanges({ ranges }: Cursor, change: Change): readonly KeyRange[] {
  if (isEvent(change)) return change.type === 'flush' ? ranges : [];
  const { range: announced } = change;
  return announced === null ? [] : ranges.flatMap((range) => intersectionOf(range, announced) ?? []);
}

/** Reads individual changes. A page can end within a transaction, and announced keys are reported as they are removed. */
export function readChanges(cursor: Cursor, { changesMax, bytesMax }: PageLimits): ChangePage | NoPage {
  const { hub, ranges, scope } = cursor;
  let { next } = cursor;
  const chunk = hub.changes(next, cursor.withPrevious, cursor.ranges);
  if (chunk === 'compacted') return chunk;
  // Watches of all keys get the same array, so that a protocol can share its encoding.
  if (
    chunk.length <= changesMax &&
    scope.isWhole &&
    ranges.some(({ start, end }) => start === '' && end === null) &&
    chunk.every(isEvent)
  )
    return unlessWithheld(cursor, { changes: chunk, isEmpty: chunk.length === 0, next: next + chunk.length });
  const changes: ChangeEvent[] = [];
  let bytes = 0;
  for (const change of chunk) {
    if (
      isEvent(change) &&
      (change.type === 'flush' || (cursor.covers(change.key) && scope.has(change.key)))
    ) {
      bytes += bytesOf(change);
      if (changes.length > 0 && (bytes > bytesMax || changes.length >= changesMax)) break;
      changes.push(change);
    }
    next = change.version + 1;
  }
  return unlessWithheld(cursor, { changes, isEmpty: changes.length === 0, next });
}

/** A page that is empty unless the next changes affect a watched key. */
export function readAnyChange(cursor: Cursor): Page | 'compacted' {
  const chunk = cursor.hub.changes(cursor.next, false, cursor.ranges);
  if (chunk === 'compacted') return chunk;
  const affects = (change: Change): boolean =>
    change.key === '' ? hiddenRanges(cursor, change).length > 0 : cursor.covers(change.key);
  return { isEmpty: !chunk.some(affects), next: (chunk.at(-1)?.version ?? cursor.next - 1) + 1 };
}

export interface SummaryPage<T> extends Page {
  /** One for each watched prefix that has changes. */
  readonly summaries: readonly {
    readonly prefix: string;
    readonly changes: number;
    readonly newest: readonly T[];
  }[];
  /** True if more changes are already waiting. */
  readonly isPartial: boolean;
}

/**
 * Counts the changes under each prefix, and lists about `newest` of them. `madeAtMs` returns the log time of a change.
 */
export function readSummaries<T>(
  cursor: Cursor,
  newest: number,
  format: (change: ChangeEvent, madeAtMs: () => number | null) => T,
): SummaryPage<T> | 'compacted' {
  const { hub, ranges, scope, next: from } = cursor;
  const { machine } = hub;
  const found = keysFrom(hub, from, ranges);
  if (found === 'compacted') return found;
  const { keys, versionOf } = found;
  const summaries = ranges.flatMap(({ start: prefix }) => {
    const indexes: number[] = [];
    for (const [i, key] of keys.entries())
      if (key === '' || (key < ANY_KEY && key.startsWith(prefix) && scope.has(key))) indexes.push(i);
    const listed = newestOf(keys, indexes, prefix, newest).flatMap((i) => {
      const changes = machine.past.changes(versionOf(i), 1, Infinity, { scope: scopeOf(ranges) });
      return (changes === 'compacted' ? [] : changes)
        .filter(isEvent)
        .filter((change) => !isWithheld(cursor, change))
        .map((change) => format(change, () => machine.past.madeAtMs(change.version)));
    });
    return indexes.length === 0 ? [] : [{ prefix, changes: indexes.length, newest: listed }];
  });
  const next = keys.length === 0 ? from : versionOf(keys.length - 1) + 1;
  return { summaries, isEmpty: summaries.length === 0, isPartial: next <= machine.version, next };
}

/** The keys of the next changes. If those of Redis keys are compacted, the others are read with their versions, which is slower. */
function keysFrom(
  hub: WatchHub,
  from: number,
  ranges: readonly KeyRange[],
): { readonly keys: readonly string[]; readonly versionOf: (index: number) => number } | 'compacted' {
  const keys = hub.machine.past.changedKeys(from, SUMMARY_CHANGES_MAX);
  if (keys !== 'compacted') return { keys, versionOf: (index) => from + index };
  const chunk = hub.changes(from, false, ranges);
  if (chunk === 'compacted') return chunk;
  return {
    keys: chunk.map((change) => (isEvent(change) ? change.key : ANY_KEY)),
    versionOf: (index) => (chunk[index] as Change).version,
  };
}

/**
 * Returns the indexes of all changes or, if there are more than `most`, of the last change of each recently changed
 * key. A flush and the key that equals the prefix are always included, so that a client can follow a single key.
 */
function newestOf(
  keys: readonly string[],
  indexes: readonly number[],
  prefix: string,
  most: number,
): readonly number[] {
  if (indexes.length <= most) return indexes;
  const found = new Map<string, number>();
  for (const i of indexes.toReversed()) {
    const key = keys[i] ?? '';
    if ((found.size < most || key === prefix || key === '') && !found.has(key)) found.set(key, i);
  }
  return [...found.values()].toReversed();
}
