/**
 * The readers that turn a watch's next changes into a page for its client. Each reads a bounded amount, and
 * applies the read scope.
 */
import type { KeyRange } from '../../kv/access/access-change.ts';
import type { ChangeEvent, ChangeType } from '../../kv/change-event.ts';
import type { WatchHub } from './hub.ts';
import type { ReadScope } from './read-scope.ts';

/** A flush of more watched keys than this is not reported key by key. */
const FLUSHED_KEYS_MAX = 1_000;
const SUMMARY_CHANGES_MAX = 16_384;

/** The position and filter of a watch. */
export interface Cursor {
  readonly hub: WatchHub;
  readonly ranges: readonly KeyRange[];
  readonly scope: ReadScope;
  readonly withPrevious: boolean;
  readonly next: number;
  covers(key: string): boolean;
}

export interface Page {
  /** An empty page is delivered only as a progress notification. */
  readonly isEmpty: boolean;
  /** The first version after the page. */
  readonly next: number;
}

/** Returns `compacted` if the changes at the cursor are no longer kept. */
export type PageReader<P extends Page> = (cursor: Cursor) => P | 'compacted';

export interface ChangePage extends Page {
  readonly changes: readonly ChangeEvent[];
}

/** One change, or one transaction, always fits in a page. */
export interface PageLimits {
  readonly changesMax: number;
  readonly bytesMax: number;
}

export const bytesOf = ({ key, record, previous }: ChangeEvent): number =>
  key.length + (record?.value.length ?? 0) + (previous?.value.length ?? 0);

/** Reads individual changes. A page can end within a transaction. */
export function readChanges(cursor: Cursor, { changesMax, bytesMax }: PageLimits): ChangePage | 'compacted' {
  const { hub, ranges, scope } = cursor;
  let { next } = cursor;
  const chunk = hub.changes(next, cursor.withPrevious);
  if (chunk === 'compacted') return chunk;
  // Watches of all keys get the same array, so that a protocol can share its encoding.
  if (
    chunk.length <= changesMax &&
    scope.isWhole &&
    ranges.some(({ start, end }) => start === '' && end === null)
  )
    return { changes: chunk, isEmpty: chunk.length === 0, next: next + chunk.length };
  const changes: ChangeEvent[] = [];
  let bytes = 0;
  for (const change of chunk) {
    if (change.type === 'flush' || (cursor.covers(change.key) && scope.has(change.key))) {
      bytes += bytesOf(change);
      if (changes.length > 0 && (bytes > bytesMax || changes.length >= changesMax)) break;
      changes.push(change);
    }
    next = change.version + 1;
  }
  return { changes, isEmpty: changes.length === 0, next };
}

/** The changes of whole transactions, of the wanted types. A flush becomes a delete of each key. Needs `byTransaction`. */
export function readTransactions(
  cursor: Cursor,
  { changesMax, bytesMax }: PageLimits,
  isWanted: (type: ChangeType) => boolean,
): ChangePage | 'compacted' {
  const changes: ChangeEvent[] = [];
  let { next } = cursor;
  let bytes = 0;
  let isComplete = true;
  do {
    const chunk = cursor.hub.changes(next, true);
    if (chunk === 'compacted') return chunk;
    for (const change of chunk) {
      const { type, key, version, transaction = version } = change;
      next = version + 1;
      isComplete = transaction === version;
      if (isWanted(type) && (type === 'flush' || cursor.covers(key))) {
        const added = type === 'flush' ? deletesOf(cursor, version, bytesMax) : [change];
        if (added === 'compacted') return added;
        for (const each of added) bytes += bytesOf(each);
        changes.push(...added);
      }
      if (isComplete && (changes.length >= changesMax || bytes >= bytesMax)) break;
    }
  } while (!isComplete);
  return { changes, isEmpty: changes.length === 0, next };
}

/** The keys that a flush removed; `compacted` if there are too many, or they are no longer known. */
function deletesOf(
  { hub: { machine }, ranges }: Cursor,
  version: number,
  bytesMax: number,
): ChangeEvent[] | 'compacted' {
  const at = version - 1;
  if (at < machine.oldestVersion) return 'compacted';
  const pages = ranges.map((range) =>
    machine.range({ ...range, limit: FLUSHED_KEYS_MAX, bytesMax, withHistory: true }, { at }),
  );
  if (pages.some(({ next }) => next !== null)) return 'compacted';
  return pages.flatMap(({ entries }) =>
    entries.map(({ key, record: previous }) => ({ type: 'delete', key, version, record: null, previous })),
  );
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
  { hub: { machine }, ranges, scope, next: from }: Cursor,
  newest: number,
  format: (change: ChangeEvent, madeAtMs: () => number | null) => T,
): SummaryPage<T> | 'compacted' {
  const keys = machine.changedKeys(from, SUMMARY_CHANGES_MAX);
  if (keys === 'compacted') return keys;
  const summaries = ranges.flatMap(({ start: prefix }) => {
    const indexes: number[] = [];
    for (const [i, key] of keys.entries())
      if (key === '' || (key.startsWith(prefix) && scope.has(key))) indexes.push(i);
    const listed = newestOf(keys, indexes, prefix, newest).flatMap((i) => {
      const changes = machine.changes(from + i, 1);
      return changes === 'compacted'
        ? []
        : changes.map((change) => format(change, () => machine.madeAtMs(from + i)));
    });
    return indexes.length === 0 ? [] : [{ prefix, changes: indexes.length, newest: listed }];
  });
  const next = from + keys.length;
  return { summaries, isEmpty: summaries.length === 0, isPartial: next <= machine.version, next };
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
