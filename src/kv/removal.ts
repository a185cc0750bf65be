import { assert } from '../base/assert.ts';
import type { StateStorage } from '../store/store.ts';
import type { KeySpace } from './key-space.ts';
import type { Leases } from './leases.ts';
import { namespaces, prefixRange } from './namespaces.ts';
import type { KvOptions } from './options.ts';
import { recordExpiresAtMs, recordKey, recordLease } from './records.ts';

/** What a `Removal` is saved as. */
export interface RemovalState {
  /** Below this key no record is stored that a flush removed. */
  readonly purgeCursor: string;
  /** The log time of the next purge. */
  readonly purgeDueMs: number;
  /** The log time from which on more may be removed of what time has ended. */
  readonly removalDueMs: number;
  /**
   * The log time since which some of that always waited; 0: none does. Nothing goes by the time itself, but the state hash covers it, and
   * is the same on servers of release 1.
   */
  readonly waitingSinceMs: number;
  /** The log time of a flush that is to come; 0: none is. */
  readonly flushAtMs: number;
}

/** How long the removal of what is gone rests after a whole piece, in log time: others go between. */
const REMOVAL_INTERVAL_MS = 20;

const RECORDS = prefixRange(namespaces.record);

/** How much may still be removed at once. */
interface Room {
  keys: number;
  bytes: number;
}

const isUsedUp = ({ keys, bytes }: Room): boolean => keys <= 0 || bytes <= 0;

/**
 * Removes the records of keys that are gone, a piece with each expire command, so that no log entry holds the servers up
 * for long: those that time has ended, and those that a flush left behind.
 */
export class Removal {
  readonly #storage: StateStorage;
  readonly #keys: KeySpace;
  readonly #leases: Leases;
  #purgeCursor = '';
  #purgeDueMs = 0;
  #removalDueMs = 0;
  #waitingSinceMs = 0;
  /** The log time at which all keys are to be removed, by `flush`, before anything else is done then. */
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

  /** The log time at which something is to be done here, or null; but for purges. */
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
   * What is due at log time `stampMs` is gone from now on, and a piece of all that is gone is removed. Of what flushes left behind, it
   * looks at no more than `purges` records.
   */
  run(stampMs: number, options: KvOptions, purges: number): void {
    this.#keys.expire(stampMs);
    if (this.#waitingSinceMs === 0) this.#keys.expiringWrites = 0;
    if (stampMs >= this.#removalDueMs) this.#removeEnded(stampMs, options);
    this.#waitingSinceMs = this.#hasEnded ? this.#waitingSinceMs || stampMs : 0;
    if (purges > 0 && stampMs >= (this.nextPurgeMs ?? Infinity)) this.#purge(stampMs, options, purges);
  }

  /** Whether keys or leases are still stored that time has ended. */
  get #hasEnded(): boolean {
    const { expiry, goneThroughMs } = this.#keys;
    return (
      (expiry.nextMs() ?? Infinity) <= goneThroughMs || (this.#leases.nextMs() ?? Infinity) <= goneThroughMs
    );
  }

  #removeEnded(stampMs: number, { expiredKeysMax, expiredBytesMax }: KvOptions): void {
    // With as many more as were written, what waits does not grow, however fast keys come and go.
    const keysMax = expiredKeysMax + this.#keys.expiringWrites;
    const room = { keys: keysMax, bytes: expiredBytesMax };
    this.#endLeases(room);
    this.#removeDue(room);
    const share = this.#hasEnded ? 1 : 1 - room.keys / keysMax;
    this.#removalDueMs = stampMs + Math.floor(share * REMOVAL_INTERVAL_MS);
    this.#keys.expiringWrites = 0;
  }

  #removeDue(room: Room): void {
    for (const { atMs, key } of this.#keys.expiry.due(this.#keys.goneThroughMs, room.keys)) {
      if (isUsedUp(room)) return;
      const record = this.#keys.stored(key);
      assert(record !== undefined && recordExpiresAtMs(record) === atMs, 'the expiry index fits the records');
      this.#end(key, record, room);
    }
  }

  /**
   * Removes leases that are gone, each after all its keys. None takes more than half of what may still be removed: others
   * wait to see that a lock is free, whose lease ended after one with very many keys.
   */
  #endLeases(room: Room): void {
    for (const lease of this.#leases.due(this.#keys.goneThroughMs, room.keys)) {
      if (isUsedUp(room)) return;
      const share = Math.ceil(room.keys / 2);
      const keys = this.#leases.keysOf(lease, share);
      for (const key of keys) {
        if (isUsedUp(room)) return;
        const record = this.#keys.stored(key);
        assert(record !== undefined && recordLease(record) === lease, 'the keys of a lease name it');
        this.#end(key, record, room);
      }
      if (keys.length === share) continue;
      this.#leases.remove(lease);
      room.keys--;
    }
  }

  #end(key: string, record: Uint8Array, room: Room): void {
    room.keys--;
    room.bytes -= record.length;
    this.#keys.removeGone(key, record);
  }

  /** Removes what flushes left behind, looking at no more than so many records and bytes. A smaller piece has a shorter rest. */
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
    this.#passOver(start, cursor === '' ? RECORDS.end : recordKey(cursor));
    this.#purgeCursor = this.#keys.flushedCount === 0 ? '' : cursor;
    this.#purgeDueMs = stampMs + Math.ceil(share * REMOVAL_INTERVAL_MS);
    assert(cursor !== '' || this.#keys.flushedCount === 0, 'the last record that was flushed is found');
  }

  /**
   * Walks over what was purged just now, by which the storage learns where nothing lives any more (`Gaps`). After another flush a purge begins
   * at the first key again, and would else pass over all that were removed before in one go.
   */
  #passOver(start: string, end: string): void {
    for (const [, record] of this.#storage.range({ start, end })) {
      assert(!this.#keys.isFlushed(record), 'a purge leaves nothing of what was flushed');
    }
  }
}
