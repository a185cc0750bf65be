import type { StateKey } from '../../storage/store/store.ts';
import { ANY_KEY, NO_KEY, type Change } from '../format/change-event.ts';
import {
  keyOfRecord,
  decodeRecord,
  decodeWithHistory,
  pagedBytes,
  type RecordView,
} from '../format/records.ts';
import type { KeyRange } from '../../api/transaction.ts';
import { changeTypeOf, entryType, isAnnounced, takesVersion } from '../format/entry-log.ts';
import type { History } from '../history/history.ts';
import { cursorAt } from '../history/merged-scan.ts';
import { type HistoryParts, OldKeys } from './old-keys.ts';
import type { HistoryScope } from '../format/history-shares.ts';
import { namespaces } from '../format/namespaces.ts';

/** The maximum bytes of entries that one call of `changedKeys` reads. */
const KEY_SCAN_BYTES_MAX = 8 * 1024 * 1024;

export interface ChangesQuery {
  readonly from: number;
  readonly limit: number;
  readonly bytesMax: number;
  /** Include each change's previous record and its transaction. */
  readonly withPrevious: boolean;
  /** With `main`, one announcement of no keys can stand for many compacted changes of Redis keys. */
  readonly scope: HistoryScope;
  /** The records whose values are left empty, and are not read. */
  readonly omits?: 'previous' | 'all' | undefined;
}

interface FoundChange {
  readonly version: number;
  readonly transaction: number;
  /** One of `entryType`. */
  readonly type: number;
  readonly storageKey: StateKey;
  readonly before: Uint8Array;
  /** The record that this change wrote, if a later change in the same scan replaced it. */
  left: Uint8Array | undefined;
}

/**
 * Returns up to `limit` changes from version `from`, within `bytesMax` but at least one if any exists. The
 * history must contain all of them.
 */
export function readChanges(parts: HistoryParts, query: ChangesQuery): Change[] {
  const { withPrevious, bytesMax, omits } = query;
  const [omitsNew, omitsPrevious] = [omits === 'all', omits !== undefined];
  const events: Change[] = [];
  const found = findChanges(parts, query);
  const last = found.at(-1)?.version ?? parts.history.version;
  const keys = new OldKeys(parts, parts.history.after(last));
  let bytes = 0;
  for (const { version, transaction: grouped, type: entry, storageKey, before, left } of found) {
    const record = entry === entryType.put ? (left ?? keys.stored(storageKey)) : undefined;
    bytes += storageKey.length + (omitsNew || record === undefined ? 0 : record.length + pagedBytes(record));
    if (withPrevious && !omitsPrevious) bytes += before.length + (storageKey === '' ? 0 : pagedBytes(before));
    if (events.length > 0 && bytes > bytesMax) break;
    const key = keyOfRecord(storageKey);
    const type = changeTypeOf(entry);
    const transaction = Math.max(version, grouped);
    if (entry === entryType.announcement)
      events.push({ version, key, type: 'announcement', record: null, transaction, range: rangeIn(before) });
    else if (!withPrevious)
      events.push({ version, key, type, record: record ? decodeRecord(record, omitsNew) : null });
    else {
      const view = viewOf(record, omitsNew);
      // A put that creates a key can replace a record that its own transaction has hidden.
      const previous = view?.history?.changes === 1 ? null : viewOf(before, omitsPrevious);
      const event = { version, key, type, record: view, previous, transaction };
      events.push(isAnnounced(entry) ? { ...event, isAnnounced: true } : event);
    }
  }
  return events;
}

const rangeIn = (value: Uint8Array): KeyRange | null =>
  value.length === 0 ? null : (JSON.parse(Buffer.from(value).toString('utf8')) as KeyRange);

/**
 * Collects changes. The record that a change wrote is the previous record of
 * the key's next change, which saves most lookups.
 */
function findChanges(parts: HistoryParts, { from, limit, bytesMax }: ChangesQuery): readonly FoundChange[] {
  const { history, storage } = parts;
  const found: FoundChange[] = [];
  const last = new Map<StateKey, FoundChange>();
  const cursor = cursorAt(from - 1);
  let bytes = 0;
  for (const entry of history.scan(cursor)) {
    const { type, key: storageKey } = entry;
    const before = storageKey.startsWith(namespaces.record)
      ? storage.readable(storageKey, entry.value)
      : entry.value;
    const replaced = last.get(storageKey);
    if (replaced !== undefined) replaced.left = before;
    last.delete(storageKey);
    if (!takesVersion(type)) continue;
    const { version, transaction } = cursor;
    const change = { version, transaction, type, storageKey, before, left: undefined };
    found.push(change);
    if (type === entryType.put) last.set(storageKey, change);
    if (type === entryType.flush) {
      // The scan can miss the purges of these records.
      const keys = new OldKeys(parts, history.after(version));
      for (const put of last.values()) put.left = keys.stored(put.storageKey);
      last.clear();
    }
    bytes += storageKey.length + before.byteLength + (storageKey === '' ? 0 : pagedBytes(before));
    if (found.length >= limit || bytes >= bytesMax) break;
  }
  return found;
}

/**
 * The keys of the changes from version `from` on, in order. A flush has the empty key, and an announcement has `ANY_KEY` or `NO_KEY`. With a finite `limit`, returns at most that
 * many keys, and fewer if their entries are large, but at least one.
 */
export function changedKeys(history: History, from: number, limit: number): string[] {
  const keys: string[] = [];
  let bytesLeft = limit === Infinity ? Infinity : KEY_SCAN_BYTES_MAX;
  for (const entry of history.scan(cursorAt(from - 1))) {
    const { type, key } = entry;
    bytesLeft -= key.length + (entry.retainedBytes === undefined ? entry.value.length : 0);
    if (!takesVersion(type)) continue;
    keys.push(
      type !== entryType.announcement ? keyOfRecord(key) : entry.value.length === 0 ? NO_KEY : ANY_KEY,
    );
    if (keys.length >= limit || bytesLeft <= 0) break;
  }
  return keys;
}

export const viewOf = (record: Uint8Array | undefined, keysOnly = false): RecordView | null =>
  record === undefined || record.length === 0 ? null : decodeWithHistory(record, keysOnly);
