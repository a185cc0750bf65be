import { assert } from '../base/assert.ts';
import type { StateStorage } from '../store/store.ts';
import type { KeySpace } from './key-space.ts';
import type { Leases } from './leases.ts';
import { namespaces, prefixRange } from './namespaces.ts';
import type { KvOptions } from './options.ts';
import { recordExpiresAtMs, recordKey, recordLease } from './records.ts';

/** The saved state of a `Removal`. */
export interface RemovalState {
  /** No flushed record is stored below this key. */
  readonly purgeCursor: string;
  /** The log time of the next purge. */
  readonly purgeDueMs: number;
  /** The log time at which the next batch of expired keys may be removed. */
  readonly removalDueMs: number;
  /**
   * The log time since which there has been a backlog of expired keys, or 0 if there is none. The exact time
   * is unused, but the state hash covers it and must match release 1 servers.
   */
  readonly waitingSinceMs: number;
  /** The log time of a delayed flush, or 0 if there is none. */
  readonly flushAtMs: number;
}

/** The pause after a full removal batch, in log time, which lets other requests run. */
const REMOVAL_INTERVAL_MS = 20;

const RECORDS = prefixRange(namespaces.record);

/** The remaining budget of a removal batch. */
interface Budget {
  keys: number;
  bytes: number;
}

const isUsedUp = ({ keys, bytes }: Budget): boolean => keys <= 0 || bytes <= 0;

/**
 * Removes the records of expired and flushed keys, one batch per expire command, so that no log entry stalls
 * the servers.
 */
export class Removal {
  readonly #storage: StateStorage;
  readonly #keys: KeySpace;
  readonly #leases: Leases;
  #purgeCursor = '';
  #purgeDueMs = 0;
  #removalDueMs = 0;
  #waitingSinceMs = 0;
  /** The log time of a delayed flush. The first entry at or after it calls `flush` before anything else. */
  flushAtMs = Infinity;

  constructor(storage: StateStorage, keys: KeySpace, leases: Leases) {
    this.#storage = storage;
    this.#keys = keys;
    this.#leases = leases;
  }

  get state(): RemovalState {
    return {
      purgeCursor: this.#purgeCursor,
      purgeDueMs: this.#purgeDueMs,
      removalDueMs: this.#removalDueMs,
      waitingSinceMs: this.#waitingSinceMs,
      flushAtMs: this.flushAtMs === Infinity ? 0 : this.flushAtMs,
    };
  }

  load(state: RemovalState): void {
    this.#purgeCursor = state.purgeCursor;
    this.#purgeDueMs = state.purgeDueMs;
    this.#removalDueMs = state.removalDueMs;
    this.#waitingSinceMs = state.waitingSinceMs;
    this.flushAtMs = state.flushAtMs === 0 ? Infinity : state.flushAtMs;
  }

  /** The log time of the next delayed flush or removal batch, or null. Purges are not included. */
  get nextMs(): number | null {
    const nextMs = Math.min(this.flushAtMs, this.#hasEnded ? this.#removalDueMs : Infinity);
    return nextMs === Infinity ? null : nextMs;
  }

  /** The log time of the next purge, or null. */
  get nextPurgeMs(): number | null {
    return this.#keys.flushedCount === 0 ? null : this.#purgeDueMs;
  }

  /** Removes all keys. */
  flush(stampMs: number): void {
    this.#keys.flush();
    this.flushAtMs = Infinity;
    this.#purgeCursor = '';
    this.#purgeDueMs = stampMs;
    this.#storage.prepareScan?.(namespaces.record);
  }

  /**
   * Hides the keys that have expired by `stampMs`, and removes one batch of expired and flushed records. The
   * purge of flushed records examines at most `purges` records.
   */
  run(stampMs: number, options: KvOptions, purges: number): void {
    this.#keys.expire(stampMs);
    if (this.#waitingSinceMs === 0) this.#keys.expiringWrites = 0;
    if (stampMs >= this.#removalDueMs) this.#removeEnded(stampMs, options);
    this.#waitingSinceMs = this.#hasEnded ? this.#waitingSinceMs || stampMs : 0;
    if (purges > 0 && stampMs >= (this.nextPurgeMs ?? Infinity)) this.#purge(stampMs, options, purges);
  }

  /** True if expired keys or leases are still stored. */
  get #hasEnded(): boolean {
    const { expiry, goneThroughMs } = this.#keys;
    return (
      (expiry.nextMs() ?? Infinity) <= goneThroughMs || (this.#leases.nextMs() ?? Infinity) <= goneThroughMs
    );
  }

  #removeEnded(stampMs: number, { expiredKeysMax, expiredBytesMax }: KvOptions): void {
    // Adding the number of new expiring records keeps the backlog from growing at any write rate.
    const keysMax = expiredKeysMax + this.#keys.expiringWrites;
    const budget = { keys: keysMax, bytes: expiredBytesMax };
    this.#endLeases(budget);
    this.#removeDue(budget);
    const share = this.#hasEnded ? 1 : 1 - budget.keys / keysMax;
    this.#removalDueMs = stampMs + Math.floor(share * REMOVAL_INTERVAL_MS);
    this.#keys.expiringWrites = 0;
  }

  #removeDue(budget: Budget): void {
    for (const { atMs, key } of this.#keys.expiry.due(this.#keys.goneThroughMs, budget.keys)) {
      if (isUsedUp(budget)) return;
      const record = this.#keys.stored(key);
      assert(
        record !== undefined && recordExpiresAtMs(record) === atMs,
        'the expiry index matches the records',
      );
      this.#end(key, record, budget);
    }
  }

  /**
   * Removes ended leases, each after all its keys. No lease uses more than half of the remaining budget, so
   * that a lease with many keys does not delay the release of a lock on a later one.
   */
  #endLeases(budget: Budget): void {
    for (const lease of this.#leases.due(this.#keys.goneThroughMs, budget.keys)) {
      if (isUsedUp(budget)) return;
      const share = Math.ceil(budget.keys / 2);
      const keys = this.#leases.keysOf(lease, share);
      for (const key of keys) {
        if (isUsedUp(budget)) return;
        const record = this.#keys.stored(key);
        assert(record !== undefined && recordLease(record) === lease, 'the lease index matches the records');
        this.#end(key, record, budget);
      }
      if (keys.length === share) continue;
      this.#leases.remove(lease);
      budget.keys--;
    }
  }

  #end(key: string, record: Uint8Array, budget: Budget): void {
    budget.keys--;
    budget.bytes -= record.length;
    this.#keys.removeGone(key, record);
  }

  /** Removes flushed records, within the record and byte limits. A smaller batch is followed by a shorter pause. */
  #purge(stampMs: number, { purgedRecordsMax, purgedBytesMax }: KvOptions, recordsMax: number): void {
    const share = Math.min(1, recordsMax / purgedRecordsMax);
    const flushed: [key: string, record: Uint8Array][] = [];
    let cursor = '';
    let records = 0;
    let bytes = 0;
    const start = recordKey(this.#purgeCursor);
    for (const [storageKey, record] of this.#storage.range({ ...RECORDS, start })) {
      const key = storageKey.slice(1);
      if (records >= Math.min(recordsMax, purgedRecordsMax) || bytes >= share * purgedBytesMax) {
        cursor = key;
        break;
      }
      records++;
      bytes += record.length;
      if (this.#keys.isFlushed(record)) flushed.push([key, record]);
    }
    for (const [key, record] of flushed) this.#keys.removeGone(key, record);
    this.#recordGap(start, cursor === '' ? RECORDS.end : recordKey(cursor));
    this.#purgeCursor = this.#keys.flushedCount === 0 ? '' : cursor;
    this.#purgeDueMs = stampMs + Math.ceil(share * REMOVAL_INTERVAL_MS);
    assert(cursor !== '' || this.#keys.flushedCount === 0, 'a complete purge finds every flushed record');
  }

  /**
   * Scans the range that was just purged, so that the storage records it as a gap (`Gaps`). After another
   * flush, the purge restarts at the first key and would otherwise skip all earlier tombstones in one step.
   */
  #recordGap(start: string, end: string): void {
    for (const [, record] of this.#storage.range({ start, end })) {
      assert(!this.#keys.isFlushed(record), 'a purge leaves no flushed record in its range');
    }
  }
}
