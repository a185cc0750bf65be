import { assert } from '../base/assert.ts';
import { limits } from '../base/limits.ts';
import type { StateKey, StateStorage } from '../store/store.ts';
import type { ChangeLog } from './legacy/change-log.ts';
import type { ChangeType } from './change-event.ts';
import type { History } from './history/history.ts';
import { ExpiryIndex } from './expiry.ts';
import { member, type Leases } from './leases.ts';
import { type KeyPin, PinnedKeys } from './pinned-keys.ts';
import { namespaces, prefixRange } from './namespaces.ts';
import type { Quotas } from './quotas.ts';
import type { RangePage, RangeQuery } from './range.ts';
import {
  hasHistory,
  nameTransaction,
  recordExpiresAtMs,
  recordKey,
  recordLease,
  recordVersion,
} from './records.ts';
import type { StateHash } from './state-hash.ts';
import { onlyKeyOf, type KeyRange } from './transactions/transaction.ts';

const RECORDS = prefixRange(namespaces.record);

/** What a `KeySpace` is saved as, beside the records. */
export interface KeySpaceState {
  /** The version of the last change of any key. */
  readonly version: number;
  /** Keys that are there; those that are due count until they are dropped. */
  readonly keyCount: number;
  /** The version of the last flush: records of lower versions are gone, though they may still be stored. */
  readonly flushedThrough: number;
  /** How many of those are still stored. */
  readonly flushedCount: number;
  /** What was due by this log time is gone, though it may still be stored. */
  readonly goneThroughMs: number;
  /** Records that time is to end, written since such ones were last removed. */
  readonly expiringWrites: number;
}

interface KeySpaceParts {
  readonly storage: StateStorage;
  readonly hash: StateHash;
  readonly changes: ChangeLog;
  readonly history: History;
  readonly leases: Leases;
  readonly quotas: Quotas;
  readonly onChange: (version: number, key: string) => void;
}

/**
 * The keys and their records. Every change of a key goes through here, and with it go the version counter, the
 * number of keys, the expiry index, the keys of leases, the state hash and the log of changes.
 *
 * Keys go at one moment, whatever their number: a flush raises `flushedThrough`, and every record is gone; an expire command
 * raises `goneThroughMs`, and all are that time has ended. The records themselves are removed bit by bit (`Removal`), or as
 * soon as a write comes across one. For a key that time has ended, that is the change that takes a version and that watches
 * see; to purge what was flushed is none.
 */
export class KeySpace {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #changes: ChangeLog;
  readonly #history: History;
  readonly #leases: Leases;
  readonly #quotas: Quotas;
  readonly #onChange: KeySpaceParts['onChange'];
  readonly #pinned: PinnedKeys;
  /** When which keys expire. */
  readonly expiry: ExpiryIndex;
  #version = 0;
  #count = 0;
  #flushedThrough = 0;
  #flushedCount = 0;
  #goneThroughMs = 0;
  /** See `KeySpaceState`. */
  expiringWrites = 0;
  /** Whether the machine has to look for its next deadline: whoever changes what has one says so, but for sessions and the history. */
  hasNewDeadlines = true;
  /** The changes that were made together last: those behind one version, up to another. */
  readonly #transaction = { after: 0, last: 0 };
  /** The key that was asked for last, and its name in the storage: the same string is found again faster. */
  #lastKey = '';
  #lastRecordKey = recordKey('');

  constructor({ storage, hash, changes, history, leases, quotas, onChange }: KeySpaceParts) {
    this.#storage = storage;
    this.#hash = hash;
    this.#changes = changes;
    this.#history = history;
    this.#leases = leases;
    this.#quotas = quotas;
    this.#onChange = onChange;
    this.#pinned = new PinnedKeys(storage, limits.pinnedBytesMax);
    this.expiry = new ExpiryIndex(storage);
  }

  get version(): number {
    return this.#version;
  }

  get count(): number {
    return this.#count;
  }

  /** How many keys a reader finds; null: time has ended some that still count. */
  get readableCount(): number | null {
    const isBehind = [this.expiry, this.#leases].some(
      (index) => (index.nextMs() ?? Infinity) <= this.#goneThroughMs,
    );
    return isBehind ? null : this.#count;
  }

  /** What was due by this log time is gone. */
  get goneThroughMs(): number {
    return this.#goneThroughMs;
  }

  /** The log time at which the next keys or leases are due, or null. */
  get nextDueMs(): number | null {
    const keyMs = this.expiry.nextAfterMs(this.#goneThroughMs);
    const leaseMs = this.#leases.nextAfterMs(this.#goneThroughMs);
    return keyMs === null || leaseMs === null ? (keyMs ?? leaseMs) : Math.min(keyMs, leaseMs);
  }

  /** Records that a flush left behind and that are still stored. */
  get flushedCount(): number {
    return this.#flushedCount;
  }

  get state(): KeySpaceState {
    return {
      version: this.#version,
      keyCount: this.#count,
      flushedThrough: this.#flushedThrough,
      flushedCount: this.#flushedCount,
      goneThroughMs: this.#goneThroughMs,
      expiringWrites: this.expiringWrites,
    };
  }

  /** Takes over what `state` was when the storage was saved. */
  load(state: KeySpaceState): void {
    this.#version = state.version;
    this.#count = state.keyCount;
    this.#flushedThrough = state.flushedThrough;
    this.#flushedCount = state.flushedCount;
    this.#goneThroughMs = state.goneThroughMs;
    this.expiringWrites = state.expiringWrites;
    this.hasNewDeadlines = true;
    this.expiry.reset();
    this.#pinned.endAll('the server took over another state');
  }

  /** What is stored of the key, and may be gone for readers and writes; `forUpdate` is as in a `StateStorage`. */
  stored(key: string, forUpdate = false): Uint8Array | undefined {
    return this.#storage.get(this.#recordKey(key), forUpdate);
  }

  /** The key's record, due or not. */
  read(key: string): Uint8Array | undefined {
    const record = this.stored(key);
    return record === undefined || this.isFlushed(record) ? undefined : record;
  }

  /** The key's record as a reader finds it: undefined if it is gone. */
  visible(key: string): Uint8Array | undefined {
    const record = this.stored(key);
    return record !== undefined && this.#isVisible(record) ? record : undefined;
  }

  /** A page of the keys that are there. */
  range(query: RangeQuery): RangePage {
    const pin = this.#pinned.pin(this.#version, (record) => this.#isVisible(record));
    const page = pin.range(query);
    pin.end('it was read');
    return page;
  }

  /** The records of the keys in a range that are there, in their order. Nothing may be changed before all are taken. */
  *visibleIn(range: KeyRange): Generator<[key: string, record: Uint8Array], undefined> {
    const key = onlyKeyOf(range);
    if (key !== null) {
      const record = this.visible(key);
      if (record !== undefined) yield [key, record];
      return undefined;
    }
    const end = range.end === null ? RECORDS.end : recordKey(range.end);
    for (const [storageKey, record] of this.#storage.range({ start: recordKey(range.start), end })) {
      if (this.#isVisible(record)) yield [storageKey.slice(1), record];
    }
    return undefined;
  }

  /** Pins the keys that are there, as long as nobody installs another state. */
  pin(): KeyPin {
    const flushedThrough = this.#flushedThrough;
    const goneThroughMs = this.#goneThroughMs;
    const endedLeases = this.#leases.endedBy(goneThroughMs);
    return this.#pinned.pin(this.#version, (record) => {
      if (recordVersion(record) < flushedThrough) return false;
      const expiresAtMs = recordExpiresAtMs(record);
      return (expiresAtMs === 0 || expiresAtMs > goneThroughMs) && !endedLeases.has(recordLease(record));
    });
  }

  /** Pins that are held, and bytes that they hold. */
  get pinned(): { readonly count: number; readonly bytes: number } {
    return this.#pinned;
  }

  /** The key's record as a write at log time `stampMs` finds it: a key that is due goes first. `record` is what is stored of it. */
  current(key: string, stampMs: number, record: Uint8Array | undefined): Uint8Array | undefined {
    if (record === undefined) return undefined;
    if (!this.isFlushed(record) && !this.#isDue(record, stampMs)) return record;
    this.removeGone(key, record);
    return undefined;
  }

  /** The next so many changes are made together, and their records name the last one. */
  beginTransaction(changes: number): void {
    this.#transaction.after = this.#version;
    this.#transaction.last = this.#version + changes;
    if (changes > 1) this.#history.transaction = this.#transaction.last;
  }

  /** Gives the key, whose record is `old`, a record made for the next version and to follow it. `isLock`: whoever made it holds it. */
  put(key: string, old: Uint8Array | undefined, record: Uint8Array, isLock = false): void {
    this.#nameTransaction(record);
    const version = this.#change('put', key, record, old);
    assert(recordVersion(record) === version, 'versions are used in order');
    if (old === undefined) this.#count++;
    if (!this.#quotas.isEmpty) this.#quotas.changed(key, old, record);
    this.#replace(key, old, record, isLock);
  }

  /** Gives the key another record of the same version: no change that anybody is told of. */
  touch(key: string, old: Uint8Array, record: Uint8Array): void {
    assert(recordVersion(record) === recordVersion(old), 'a touch keeps the version');
    this.#nameTransaction(record);
    this.#replace(key, old, record);
  }

  /** Gives the key the record that it had in a backup: no change that anybody is told of. */
  restore(key: string, record: Uint8Array): void {
    const old = this.stored(key);
    if (old === undefined) this.#count++;
    if (!this.#quotas.isEmpty) this.#quotas.changed(key, old, record);
    this.#replace(key, old, record);
  }

  /** Of a store without any records: it takes those of a backup, and the next version comes above this one. */
  restart(version: number): void {
    assert(this.#count + this.#flushedCount === 0, 'no record is older than what was flushed');
    this.#flushedThrough = 0;
    this.#goOnAbove(Math.max(this.#version, version));
  }

  /** The next version comes above this one. */
  raise(version: number): void {
    if (version > this.#version) this.#goOnAbove(version);
  }

  /** Nobody can go on from the changes before: each version would be one. */
  #goOnAbove(version: number): void {
    this.#version = version;
    this.#changes.restart(version);
    this.beginHistory();
  }

  /** From now on it is remembered what the keys were. */
  beginHistory(): void {
    this.#history.begin(this.state);
  }

  delete(key: string, old: Uint8Array): void {
    this.#remove(key, old, 'delete');
  }

  /** Removes all keys. Their records stay until they are purged. */
  flush(): void {
    this.#flushedThrough = this.#change('flush', '', null, undefined);
    this.#flushedCount += this.#count;
    this.#count = 0;
    this.hasNewDeadlines = true;
    this.#quotas.flushed();
  }

  /** What is due at log time `stampMs` is gone from now on. Its records stay until they are removed. */
  expire(stampMs: number): void {
    this.#goneThroughMs = stampMs;
    this.#history.goneThroughMs = stampMs;
  }

  /** Removes a record that is gone. */
  removeGone(key: string, record: Uint8Array): void {
    if (this.isFlushed(record)) this.#purge(key, record);
    else this.#remove(key, record, 'expire');
  }

  isFlushed(record: Uint8Array): boolean {
    return recordVersion(record) < this.#flushedThrough;
  }

  #nameTransaction(record: Uint8Array): void {
    const { after, last } = this.#transaction;
    const version = recordVersion(record);
    if (version <= last && version > after) nameTransaction(record, after, last);
  }

  #recordKey(key: string): StateKey {
    if (key !== this.#lastKey) {
      this.#lastKey = key;
      this.#lastRecordKey = recordKey(key);
    }
    return this.#lastRecordKey;
  }

  #isVisible(record: Uint8Array): boolean {
    return !this.isFlushed(record) && !this.#isDue(record, this.#goneThroughMs);
  }

  /** Whether time has ended the record, or the lease that it hangs on: by log time `stampMs`, or by revocation. */
  #isDue(record: Uint8Array, stampMs: number): boolean {
    const expiresAtMs = recordExpiresAtMs(record);
    if (expiresAtMs !== 0 && expiresAtMs <= stampMs) return true;
    const lease = recordLease(record);
    return lease !== 0 && !this.#leases.isAlive(lease, stampMs);
  }

  #remove(key: string, old: Uint8Array, type: 'delete' | 'expire'): void {
    this.#change(type, key, null, old);
    this.#count--;
    if (!this.#quotas.isEmpty) this.#quotas.changed(key, old, undefined);
    this.#replace(key, old, undefined);
  }

  #purge(key: string, old: Uint8Array): void {
    this.#flushedCount--;
    this.hasNewDeadlines = true;
    this.#history.append('purge', this.#recordKey(key), old);
    this.#replace(key, old, undefined);
  }

  /** Takes note of a change, and returns the version that it gets. */
  #change(type: ChangeType, key: string, record: Uint8Array | null, old: Uint8Array | undefined): number {
    this.#version++;
    if (this.#history.isOn) this.#history.append(type, type === 'flush' ? '' : this.#recordKey(key), old);
    else this.#changes.append(this.#version, type, key, record);
    this.#onChange(this.#version, key);
    return this.#version;
  }

  #replace(key: string, old: Uint8Array | undefined, record: Uint8Array | undefined, isLock = false): void {
    if (this.#pinned.count > 0) this.#pinned.changes(key, old);
    const fromMs = old === undefined ? 0 : recordExpiresAtMs(old);
    const toMs = record === undefined ? 0 : recordExpiresAtMs(record);
    if (fromMs !== toMs) {
      this.hasNewDeadlines = true;
      if (fromMs !== 0) this.expiry.remove(fromMs, key);
      if (toMs !== 0) this.expiry.add(toMs, key);
    }
    const lease = record === undefined ? 0 : recordLease(record);
    if (toMs !== 0 || lease !== 0) this.expiringWrites++;
    const before = old === undefined ? 0 : recordLease(old);
    if (lease !== before) this.#leases.move(key, before, lease, memberOf(record, isLock));
    this.#hash.replaceRecord(key, old, record);
    // Last: it may write over `old`.
    if (record === undefined) this.#storage.delete(this.#recordKey(key));
    else this.#storage.put(this.#recordKey(key), record);
  }
}

/** Servers of release 1 must hold the same bytes, as long as there may be some. */
const memberOf = (record: Uint8Array | undefined, isLock: boolean): Uint8Array => {
  if (record === undefined || !hasHistory(record)) return member.unsaid;
  return isLock ? member.lock : member.other;
};
