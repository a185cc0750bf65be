import { assert } from '../../base/assert.ts';
import type { KeySpace } from './key-space.ts';
import type { Leases } from '../leases/leases.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import type { RangeTombstone } from './range-tombstones.ts';
import { keyOfRecord, isExpiredAt, recordKey, recordLease, recordVersion } from '../format/records.ts';
import { removedBytes } from '../pages/pages.ts';
import type { ValueStorage } from '../values/value-storage.ts';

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
   * is unused, but the state hash covers it.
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

/** Accounts for one key or field. Returns false if the budget was already used up. */
export type TakeBudget = (bytes: number) => boolean;

export interface FieldRemover {
  /** Removes as many expired fields of a visible hash as the budget allows, in one change. The hash must have some. */
  remove(key: string, record: Uint8Array, take: TakeBudget): void;
}

/**
 * Removes the records of expired, flushed and deleted keys, and the expired fields of hashes, one batch per expire command, so that no log entry stalls
 * the servers.
 */
export class Removal {
  readonly #storage: ValueStorage;
  readonly #keys: KeySpace;
  readonly #leases: Leases;
  readonly #fields: FieldRemover;
  #purgeCursor = '';
  #purgeDueMs = 0;
  #removalDueMs = 0;
  #waitingSinceMs = 0;
  /** The log time of a delayed flush. The first entry at or after it calls `flush` before anything else. */
  flushAtMs = Infinity;

  constructor(storage: ValueStorage, keys: KeySpace, leases: Leases, fields: FieldRemover) {
    this.#fields = fields;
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
    return this.#keys.flushedCount + this.#keys.tombstones.list.length === 0 ? null : this.#purgeDueMs;
  }

  /** Removes all keys. */
  flush(stampMs: number): void {
    this.#keys.flush();
    this.flushAtMs = Infinity;
    this.#purgeCursor = '';
    this.#purgeDueMs = stampMs;
    this.#storage.prepareScan(namespaces.record);
  }

  /**
   * Removes one batch of the records that expiry has hidden, and one of flushed or deleted records. The latter
   * examines at most `purges` records, and is repeated for further `batches`.
   */
  run(stampMs: number, options: KvOptions, purges: number, batches = 1): void {
    if (this.#waitingSinceMs === 0) this.#keys.expiringWrites = 0;
    if (stampMs >= this.#removalDueMs) this.#removeEnded(stampMs, options);
    this.#waitingSinceMs = this.#hasEnded ? this.#waitingSinceMs || stampMs : 0;
    if (purges > 0 && stampMs >= (this.nextPurgeMs ?? Infinity))
      for (let batch = 0; batch < batches; batch++) this.#purge(stampMs, options, purges);
    this.#keys.forgetHidden();
  }

  /** True if expired keys, fields or leases are still stored. */
  get #hasEnded(): boolean {
    const { expiry, goneThroughMs } = this.#keys;
    return [expiry, expiry.fields, this.#leases].some(
      (index) => (index.nextMs() ?? Infinity) <= goneThroughMs,
    );
  }

  #removeEnded(stampMs: number, { expiredKeysMax, expiredBytesMax }: KvOptions): void {
    // Adding the number of new expiring records keeps the backlog from growing at any write rate.
    const keysMax = expiredKeysMax + this.#keys.expiringWrites;
    const budget = { keys: keysMax, bytes: expiredBytesMax };
    this.#endLeases(budget);
    this.#removeDue(budget);
    this.#removeFields(budget);
    const share = this.#hasEnded ? 1 : 1 - budget.keys / keysMax;
    this.#removalDueMs = stampMs + Math.floor(share * REMOVAL_INTERVAL_MS);
    this.#keys.expiringWrites = 0;
  }

  #removeDue(budget: Budget): void {
    const { expiry, goneThroughMs, clock } = this.#keys;
    for (const key of new Set(expiry.due(goneThroughMs, budget.keys).map((due) => due.key))) {
      if (isUsedUp(budget)) return;
      const record = this.#keys.stored(key);
      assert(
        record !== undefined && isExpiredAt(record, goneThroughMs, clock.offsets),
        'the expiry index matches the records',
      );
      this.#end(key, record, budget);
    }
  }

  #removeFields(budget: Budget): void {
    const take: TakeBudget = (bytes) => {
      if (isUsedUp(budget)) return false;
      budget.keys--;
      budget.bytes -= bytes;
      return true;
    };
    if (isUsedUp(budget)) return;
    for (const { key } of this.#keys.expiry.fields.due(this.#keys.goneThroughMs, budget.keys)) {
      if (isUsedUp(budget)) return;
      const record = this.#keys.stored(key);
      assert(record !== undefined, 'the index of fields matches the records');
      if (this.#keys.isVisible(record, key)) this.#fields.remove(key, record, take);
      else this.#end(key, record, budget);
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
    budget.bytes -= removedBytes(record);
    this.#keys.removeGone(key, record);
  }

  /**
   * Removes deleted and flushed records, within the record and byte limits. If there are both, each kind gets half, because
   * clients can delete ranges faster than their records are removed. A smaller batch is followed by a shorter pause.
   */
  #purge(stampMs: number, { purgedRecordsMax, purgedBytesMax }: KvOptions, recordsMax: number): void {
    const share = Math.min(1, recordsMax / purgedRecordsMax);
    const [tombstone] = this.#keys.tombstones.list;
    const kinds = tombstone !== undefined && this.#keys.flushedCount > 0 ? 2 : 1;
    const budget = (): Budget => ({
      keys: Math.min(recordsMax, purgedRecordsMax) / kinds,
      bytes: (share * purgedBytesMax) / kinds,
    });
    if (this.#keys.flushedCount > 0) this.#purgeFlushed(budget());
    if (tombstone !== undefined) this.#removeDeleted(tombstone, budget());
    this.#purgeDueMs = stampMs + Math.ceil(share * REMOVAL_INTERVAL_MS);
  }

  #purgeFlushed(budget: Budget): void {
    const isFlushed = (record: Uint8Array): boolean => this.#keys.isFlushed(record);
    const cursor = this.#sweep(this.#purgeCursor, null, budget, isFlushed);
    this.#purgeCursor = this.#keys.flushedCount === 0 ? '' : (cursor ?? '');
    assert(cursor !== null || this.#keys.flushedCount === 0, 'a complete purge finds every flushed record');
  }

  #removeDeleted({ cursor, end, version }: RangeTombstone, budget: Budget): void {
    this.#keys.tombstones.advance(
      this.#sweep(cursor, end, budget, (record) => recordVersion(record) < version),
    );
  }

  /** Removes the hidden records among the first of a range. Returns the key at which the budget ran out, or null. */
  #sweep(
    from: string,
    to: string | null,
    budget: Budget,
    isHidden: (record: Uint8Array) => boolean,
  ): string | null {
    const hidden: [key: string, record: Uint8Array][] = [];
    const start = recordKey(from);
    let end = to === null ? RECORDS.end : recordKey(to);
    let cursor: string | null = null;
    for (const [storageKey, record] of this.#storage.lazyRange({ start, end })) {
      if (isUsedUp(budget)) {
        end = storageKey;
        cursor = keyOfRecord(storageKey);
        break;
      }
      budget.keys--;
      budget.bytes -= removedBytes(record);
      if (isHidden(record)) hidden.push([keyOfRecord(storageKey), record]);
    }
    for (const [key, record] of hidden) this.#keys.removeGone(key, record);
    // Scan again, so that the storage records the range as a gap (`Gaps`). After another flush, the purge restarts
    // at the first key and would otherwise skip all earlier tombstones in one step.
    for (const [, record] of this.#storage.lazyRange({ start, end }))
      assert(!isHidden(record), 'a purge leaves no hidden record in its range');
    return cursor;
  }
}
