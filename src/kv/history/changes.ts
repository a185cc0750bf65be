import type { StateKey } from '../../store/store.ts';
import type { ChangeEvent, ChangeType } from '../change-event.ts';
import { decodeRecord, decodeWithHistory, recordKey, type RecordView } from '../records.ts';
import { changeTypeOf, entryType, takesVersion } from './entry-log.ts';
import type { History } from './history.ts';
import type { MutableMoment } from './moment.ts';
import { type HistoryParts, OldKeys } from './old-keys.ts';

export interface ChangesQuery {
  readonly from: number;
  readonly limit: number;
  readonly bytesMax: number;
  /** They are to tell what was there before, and which others were made together with each. */
  readonly withPrevious: boolean;
}

interface FoundChange {
  readonly version: number;
  readonly transaction: number;
  readonly type: ChangeType;
  readonly storageKey: StateKey;
  readonly before: Uint8Array;
  /** The record that it left, where a later change has replaced that. */
  left: Uint8Array | undefined;
}

/**
 * Changes from version `from` on, at most `limit`, and not more than so many bytes: one at least, if there is one. The history must have
 * all of them.
 */
export function readChanges(parts: HistoryParts, query: ChangesQuery): ChangeEvent[] {
  const { withPrevious, bytesMax } = query;
  const events: ChangeEvent[] = [];
  const moment: MutableMoment = { ...parts.history.after(query.from - 1) };
  const found = findChanges(parts.history, moment, query);
  const keys = new OldKeys(parts, moment);
  let bytes = 0;
  for (const { version, transaction, type, storageKey, before, left } of found) {
    const record = type === 'put' ? (left ?? keys.stored(storageKey)) : undefined;
    bytes += storageKey.length + (record?.length ?? 0) + (withPrevious ? before.length : 0);
    if (events.length > 0 && bytes > bytesMax) break;
    const key = storageKey.slice(1);
    if (!withPrevious) events.push({ version, key, type, record: record ? decodeRecord(record) : null });
    else
      events.push({
        ...{ version, key, type, record: viewOf(record) },
        ...{ previous: viewOf(before), transaction: Math.max(version, transaction) },
      });
  }
  return events;
}

/** Has the moment pass the changes. What one of them left is what the next one of its key replaced: most need not be looked for. */
function findChanges(
  history: History,
  moment: MutableMoment,
  { limit, bytesMax }: ChangesQuery,
): readonly FoundChange[] {
  const found: FoundChange[] = [];
  const last = new Map<StateKey, FoundChange>();
  let bytes = 0;
  for (const { type, key: storageKey, value: before } of history.walk(moment)) {
    const replaced = last.get(storageKey);
    if (replaced !== undefined) replaced.left = before;
    last.delete(storageKey);
    if (!takesVersion(type)) continue;
    const { version, transaction } = moment;
    const change = { version, transaction, type: changeTypeOf(type), storageKey, before, left: undefined };
    found.push(change);
    if (type === entryType.put) last.set(storageKey, change);
    bytes += storageKey.length + before.length;
    if (found.length >= limit || bytes >= bytesMax) break;
  }
  return found;
}

/** The keys of the changes from version `from` on, at most `limit`, in their order, empty for a flush. */
export function changedKeys(history: History, from: number, limit: number): string[] {
  const keys: string[] = [];
  for (const { type, key } of history.walk({ ...history.after(from - 1) })) {
    if (!takesVersion(type)) continue;
    keys.push(key.slice(1));
    if (keys.length >= limit) break;
  }
  return keys;
}

/** A change of one key. */
export interface KeyChange extends ChangeEvent {
  readonly previous: RecordView | null;
  /** The log time at which it was made. */
  readonly stampMs: number;
}

/** The last changes of a key before a version, the newest first. A flush is none: what it removed is gone without one. */
export function changesOfKey(parts: HistoryParts, key: string, before: number, limit: number): KeyChange[] {
  const changes: KeyChange[] = [];
  const { oldestVersion } = parts.history;
  for (const { type, value, moment } of parts.history.entriesOf(recordKey(key))) {
    const { version, stampMs } = moment;
    if (!takesVersion(type) || version >= before) continue;
    if (version < oldestVersion || changes.length >= limit) break;
    const record = type === entryType.put ? viewOf(new OldKeys(parts, moment).stored(recordKey(key))) : null;
    changes.push({ version, key, type: changeTypeOf(type), record, previous: viewOf(value), stampMs });
  }
  return changes;
}

const viewOf = (record: Uint8Array | undefined): RecordView | null =>
  record === undefined || record.length === 0 ? null : decodeWithHistory(record);
