/** Scans the keys of a saved state that clients could see. */
import type { SavedState, StateKey } from '../../storage/store/store.ts';
import { savedOffsets } from '../cluster/clock.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import {
  keyOfRecord,
  fieldDeadlinesOf,
  inLogTime,
  recordExpiresAtMs,
  recordLease,
  recordVersion,
} from '../format/records.ts';
import { isHiddenBy, savedTombstones } from '../keys/range-tombstones.ts';
import { decodeLease, leaseKey } from '../leases/leases.ts';
import { loadHeader } from '../saved/state-header.ts';

export interface LiveRecord {
  readonly key: StateKey;
  readonly record: Uint8Array;
  /** The log time at which the key or its lease expires, or Infinity. */
  readonly endMs: number;
}

/**
 * Yields the records with this prefix that exist at the log time `stampMs`. For one that is deleted, flushed or expired but still stored,
 * it yields only the size, so that the caller can bound its work.
 */
export function* liveRecords(
  state: SavedState,
  stampMs: number,
  prefix = '',
): Generator<LiveRecord | number, undefined> {
  const { flushedThrough } = loadHeader(state);
  const tombstones = savedTombstones(state);
  const offsets = savedOffsets(state);
  for (const [key, record] of state.range(prefixRange(namespaces.record + prefix))) {
    const isDeleted =
      recordVersion(record) < flushedThrough || isHiddenBy(tombstones, keyOfRecord(key), record);
    const endMs = isDeleted
      ? -Infinity
      : Math.min(recordExpiresAtMs(record, offsets) || Infinity, leaseEndMs(state, recordLease(record)));
    const fields = endMs <= stampMs ? null : fieldDeadlinesOf(record);
    const isEmptied = fields !== null && inLogTime(fields.endMs, fields.base, offsets) <= stampMs;
    yield endMs <= stampMs || isEmptied ? record.length : { key, record, endMs };
  }
  return undefined;
}

function leaseEndMs(state: SavedState, lease: number): number {
  if (lease === 0) return Infinity;
  const stored = state.get(leaseKey(lease));
  return (stored === undefined ? null : decodeLease(stored))?.expiresAtMs ?? 0;
}
