/** The changes of one key, as readers saw them. A large deletion counts when it hides the key, and not when the record is removed. */
import type { ChangeEvent } from '../format/change-event.ts';
import { recordKey, recordVersion, type RecordView } from '../format/records.ts';
import { viewOf } from './changes.ts';
import { changeTypeOf, entryType, isAnnounced } from '../format/entry-log.ts';
import type { Moment } from '../history/moment.ts';
import { type HistoryParts, OldKeys } from './old-keys.ts';
import { scopeOfKey } from '../format/history-shares.ts';

/** The limit on the bytes of values in one call of `changesOfKey`: twice the page size of the protocols. */
const KEY_CHANGES_BYTES_MAX = 2 * 1024 * 1024;

/** A change of one key. */
export interface KeyChange extends ChangeEvent {
  readonly previous: RecordView | null;
  /** The log time of the change, less the downtime since. Its distance from the current log time is the age of the change. */
  readonly stampMs: number;
}

/**
 * The last changes of a key below version `before`, newest first. Returns at most `limit`. It also stops once it has
 * two or more changes with more bytes than a reply can hold, so that the caller can detect that its reply is incomplete.
 */
export function changesOfKey(parts: HistoryParts, key: string, before: number, limit: number): KeyChange[] {
  const { history, clock } = parts;
  if (before <= history.oldestVersion(scopeOfKey(key)) || limit <= 0) return [];
  const end = before > history.version ? history.present : history.after(before - 1);
  const changes: KeyChange[] = [];
  let bytes = 0;
  for (const change of changesUpTo(parts, key, end)) {
    changes.push({ ...change, stampMs: change.stampMs - clock.downtimeSinceMs(change.version) });
    bytes += (change.record?.value.length ?? 0) + (change.previous?.value.length ?? 0);
    if (changes.length >= limit || (changes.length > 1 && bytes > KEY_CHANGES_BYTES_MAX)) break;
  }
  return changes;
}

function* changesUpTo(parts: HistoryParts, key: string, end: Moment): Generator<KeyChange, undefined> {
  const { history, storage } = parts;
  const storageKey = recordKey(key);
  const keys = new OldKeys(parts, end);
  // The record that an entry wrote is the one that the key's next entry replaced.
  let left = keys.stored(storageKey);
  if (left !== undefined && keys.isDeleted(left, key)) yield* hidingOf(parts, key, left, end.version);
  for (const { type, value: stored, moment } of history.entriesOf(storageKey, end)) {
    const { version, stampMs } = moment;
    if (version < history.oldestVersion(scopeOfKey(key))) break;
    const value = storage.readable(storageKey, stored);
    const record = type === entryType.put ? viewOf(left) : null;
    const isLateRemoval = type === entryType.purge || isAnnounced(type);
    // A put that creates a key can replace a record that its own transaction has hidden.
    const wasHidden = isLateRemoval || (value.length > 0 && record?.history?.changes === 1);
    const previous = wasHidden ? null : viewOf(value);
    if (!isLateRemoval) yield { version, key, type: changeTypeOf(type), record, previous, stampMs };
    if (wasHidden) yield* hidingOf(parts, key, value, version);
    left = value;
  }
  return undefined;
}

/** The flush or announcement that had hidden a record by version `last`. The list is empty if the history has none. */
function hidingOf(parts: HistoryParts, key: string, record: Uint8Array, last: number): KeyChange[] {
  const { history } = parts;
  const keysAt = (version: number): OldKeys => new OldKeys(parts, history.after(version));
  let visible = Math.max(recordVersion(record), history.oldestVersion(scopeOfKey(key)) - 1);
  if (keysAt(visible).isDeleted(record, key) || !keysAt(last).isDeleted(record, key)) return [];
  let version = last;
  while (version - visible > 1) {
    const middle = Math.floor((visible + version) / 2);
    if (keysAt(middle).isDeleted(record, key)) version = middle;
    else visible = middle;
  }
  const { type: cause, value: range } = history.changeAt(version);
  // Otherwise a lease has ended without an announcement, and the removal of the record is reported.
  if (cause !== entryType.flush && (cause !== entryType.announcement || range.length === 0)) return [];
  const type = keysAt(version).unflushed(key) === undefined ? 'delete' : 'expire';
  const { stampMs } = history.after(version);
  return [{ version, key, type, record: null, previous: viewOf(record), stampMs }];
}
