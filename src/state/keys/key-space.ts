import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { ANY_KEY, NO_KEY, type ChangeType } from '../format/change-event.ts';
import type { ClusterClock } from '../cluster/clock.ts';
import { KeyUses } from './key-uses.ts';
import type { History } from '../history/history.ts';
import { HiddenRanges, type ScannedKey } from './hidden-ranges.ts';
import { KeyExpiry } from './key-expiry.ts';
import { member, type Leases } from '../leases/leases.ts';
import { type KeyPin, PinnedKeys } from './pinned-keys.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import type { Quotas } from './quotas.ts';
import { isHiddenBy, RangeTombstones } from './range-tombstones.ts';
import type { RangePage, RangeQuery } from './range.ts';
import {
  fieldsEndAtMs,
  fieldTimesOf,
  isExpiredAt,
  isOwnTtlOver,
  keyOfRecord,
  nameTransaction,
  recordKey,
  recordLease,
  recordVersion,
  storedExpiryMs,
} from '../format/records.ts';
import { databaseOf, REDIS_PREFIX } from '../../api/redis/request.ts';
import type { DatabaseObserver } from './key-observer.ts';
import type { StateHash } from '../format/state-hash.ts';
import { intersectionOf, onlyKeyOf, rangeOf, type KeyRange } from '../../api/transaction.ts';
import type { LazyValues, ValueStorage } from '../values/value-storage.ts';

const RECORDS = prefixRange(namespaces.record);
/** A scan lets the replica send a heartbeat after this many hidden records. */
const PULSE_RECORDS = 256;
/** The table of key uses can take this share of the memory for a request. */
const USES_SHARE = 1 / 8;
/** The same for the postponed entries of the expiry indexes. */
const POSTPONED_SHARE = 1 / 4;
/** The same for the records that pins keep. A pin that needs more continues from the history. */
const PINNED_SHARE = 1 / 4;

/** The saved state of a `KeySpace`, apart from its records. */
export interface KeySpaceState {
  /** The version of the last change of any key. */
  readonly version: number;
  /** The number of keys. Expired keys count until they are removed. */
  readonly keyCount: number;
  /** The version of the last flush. Records with lower versions are invisible, though they may still be stored. */
  readonly flushedThrough: number;
  /** The number of flushed records that are still stored. */
  readonly flushedCount: number;
  /** Keys that expired by this log time are invisible, though they may still be stored. */
  readonly goneThroughMs: number;
  /** The number of records with a TTL or lease, and of further expiring fields, written since expired records were last removed. */
  readonly expiringWrites: number;
}

type KeyChangeType = ChangeType | 'announcedDelete' | 'announcedExpire';

export type OnHidden = (record: Uint8Array, key: string) => boolean;

interface KeySpaceParts {
  readonly options: KvOptions;
  readonly storage: ValueStorage;
  readonly records: LazyValues;
  readonly hash: StateHash;
  /** See `ChangeLog`. */
  readonly changes: { dropThrough(version: number): void };
  readonly history: History;
  readonly clock: ClusterClock;
  readonly leases: Leases;
  readonly quotas: Quotas;
  readonly redis: DatabaseObserver;
  readonly onChange: (version: number, key: string) => void;
}

/**
 * The keys and their records. Every change to a key goes through this class, which also updates the version
 * counter, the key count, the expiry index, the keys of leases, the state hash and the change history.
 *
 * Any number of keys can disappear at once: a flush raises `flushedThrough`, which hides every record, a range
 * tombstone hides those of one range, and an expire command raises `goneThroughMs`, which hides all expired
 * records. The records themselves are removed incrementally (`Removal`), or when a write encounters one.
 * Removing one is a change that takes a version and that watches see, unless it was flushed.
 */
export class KeySpace {
  readonly #storage: ValueStorage;
  readonly #records: LazyValues;
  readonly #hash: StateHash;
  readonly #changes: KeySpaceParts['changes'];
  readonly #history: History;
  readonly #leases: Leases;
  readonly #quotas: Quotas;
  readonly #redis: DatabaseObserver;
  readonly #onChange: KeySpaceParts['onChange'];
  readonly #pinned: PinnedKeys;
  readonly #hidden = new HiddenRanges();
  readonly clock: ClusterClock;
  readonly expiry: KeyExpiry;
  readonly tombstones: RangeTombstones;
  readonly uses: KeyUses;
  #version = 0;
  /** The versions that this process has passed without applying a change for each. */
  #skippedVersions = 0;
  #count = 0;
  #flushedThrough = 0;
  #flushedCount = 0;
  #goneThroughMs = 0;
  /** See `KeySpaceState`. */
  expiringWrites = 0;
  /**
   * True if the next deadline must be recomputed. Code that changes a deadline sets this, except for sessions
   * and the history.
   */
  hasNewDeadlines = true;
  /** The versions of the latest transaction: those above `after`, up to `last`. */
  readonly #transaction = { after: 0, last: 0 };
  /** Caches the last key and its storage key, because a lookup is faster with the identical string. */
  #lastKey = '';
  #lastRecordKey = recordKey('');

  constructor({
    options,
    storage,
    records,
    hash,
    changes,
    history,
    clock,
    leases,
    quotas,
    redis,
    onChange,
  }: KeySpaceParts) {
    this.#storage = storage;
    this.#records = records;
    this.#hash = hash;
    this.#changes = changes;
    this.#history = history;
    this.#leases = leases;
    this.#quotas = quotas;
    this.#redis = redis;
    this.#onChange = onChange;
    const requestBytes = options.requestMemoryBytes || Infinity;
    const pinnedBytesMax = Math.min(limits.pinnedBytesMax, PINNED_SHARE * requestBytes);
    this.#pinned = new PinnedKeys(records, pinnedBytesMax, (version) =>
      version === this.#version ? this.#hidden : null,
    );
    this.clock = clock;
    this.expiry = new KeyExpiry(storage, clock, POSTPONED_SHARE * requestBytes);
    this.tombstones = new RangeTombstones(storage, hash, history);
    this.uses = new KeyUses(quotas, () => this.#version, USES_SHARE * requestBytes);
  }

  get version(): number {
    return this.#version;
  }

  get count(): number {
    return this.#count;
  }

  /** The number of visible keys, or null if `count` still includes hidden keys. */
  get readableCount(): number | null {
    const isBehind = [this.expiry, this.#leases].some(
      (index) => (index.nextMs() ?? Infinity) <= this.#goneThroughMs,
    );
    return isBehind || this.tombstones.list.length > 0 ? null : this.#count;
  }

  /** Keys that expired by this log time are invisible. */
  get goneThroughMs(): number {
    return this.#goneThroughMs;
  }

  /** The log time at which the next key or lease expires, or null. */
  get nextDueMs(): number | null {
    const keyMs = this.expiry.nextAfterMs(this.#goneThroughMs);
    const leaseMs = this.#leases.nextAfterMs(this.#goneThroughMs);
    return keyMs === null || leaseMs === null ? (keyMs ?? leaseMs) : Math.min(keyMs, leaseMs);
  }

  /**
   * The log time at which the next field of a hash may expire, or null. The index has only the first stored field of each hash, so while
   * one of those is hidden, another can expire at any moment.
   */
  get nextFieldDueMs(): number | null {
    const firstMs = this.expiry.fields.nextMs();
    return firstMs === null ? null : Math.max(firstMs, this.#goneThroughMs + 1);
  }

  /** The number of flushed records that are still stored. */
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

  /** Restores the `state` that was saved with the storage. */
  load(state: KeySpaceState): void {
    this.#skippedVersions += state.version - this.#version;
    this.#version = state.version;
    this.#count = state.keyCount;
    this.#flushedThrough = state.flushedThrough;
    this.#flushedCount = state.flushedCount;
    this.#goneThroughMs = state.goneThroughMs;
    this.expiringWrites = state.expiringWrites;
    this.hasNewDeadlines = true;
    this.expiry.reset();
    this.#hidden.clear();
    this.tombstones.load();
    this.#pinned.endAll('the server loaded another state');
  }

  /**
   * Returns the key's stored record, even if it is expired or flushed. Like all records from this class, it can be a `StandIn`.
   * See `StateStorage.get` for `forUpdate`.
   */
  stored(key: string, forUpdate = false): Uint8Array | undefined {
    // Most lookups are for a new key, and finding that out by a comparison would flatten its string.
    this.#lastKey = key;
    this.#lastRecordKey = recordKey(key);
    return this.#records.lazyGet(this.#lastRecordKey, forUpdate);
  }

  /** Returns the key's record even if it has expired, but not if it was flushed or deleted. */
  read(key: string): Uint8Array | undefined {
    const record = this.stored(key);
    return record === undefined || this.#isDeleted(record, key) ? undefined : record;
  }

  /** Returns the record that a put of this key replaces, even if it is hidden. A flushed record is purged instead. */
  unflushed(key: string): Uint8Array | undefined {
    const record = this.stored(key);
    if (record === undefined || !this.isFlushed(record)) return record;
    this.#purge(key, record);
    return undefined;
  }

  /** Returns the key's record as a reader sees it, or undefined if it is missing, expired or flushed. */
  visible(key: string): Uint8Array | undefined {
    const record = this.stored(key);
    if (record === undefined || !this.isVisible(record, key)) return undefined;
    if (this.#quotas.evicting.length > 0) this.uses.note(key, true);
    return record;
  }

  /** Returns a page of visible keys. */
  range(query: RangeQuery): RangePage {
    const pin = this.#pinned.pin(this.#version, (record, key) => this.isVisible(record, key));
    const page = pin.range(query);
    pin.end('the page has been read');
    return page;
  }

  /** Yields the records in a range in key order, including hidden ones. Nothing may be written until the scan ends. */
  *storedIn(range: KeyRange): Generator<[key: string, record: Uint8Array], undefined> {
    const key = onlyKeyOf(range);
    if (key !== null) {
      const record = this.stored(key);
      if (record !== undefined) yield [key, record];
      return undefined;
    }
    const end = range.end === null ? RECORDS.end : recordKey(range.end);
    for (const [storageKey, record] of this.#records.lazyRange({ start: recordKey(range.start), end }))
      yield [keyOfRecord(storageKey), record];
    return undefined;
  }

  /** Yields the records in a range that `count` includes. */
  *unflushedIn(range: KeyRange): Generator<[key: string, record: Uint8Array], undefined> {
    for (const entry of this.storedIn(range)) if (!this.isFlushed(entry[1])) yield entry;
    return undefined;
  }

  /**
   * Passes hidden records to `onHidden`, which ends the scan by returning false. The scan skips those that this server
   * knows of, so only a local read can let them affect its result.
   */
  *visibleIn(range: KeyRange, onHidden: OnHidden): Generator<[key: string, record: Uint8Array], undefined> {
    const isVisible = (record: Uint8Array, key: string): boolean => this.isVisible(record, key);
    const scanPart = (part: KeyRange): Iterable<ScannedKey> => this.storedIn(part);
    const entries = this.#hidden.scan(range, false, scanPart, isVisible);
    let passed = 0;
    for (const entry of entries as Iterable<[string, Uint8Array]>) {
      if (isVisible(entry[1], entry[0])) yield entry;
      else if (!onHidden(entry[1], entry[0])) break;
      // Each lookup in the storage is a chance for a heartbeat.
      else if (++passed % PULSE_RECORDS === 0) this.#storage.get(namespaces.machine);
    }
    return undefined;
  }

  /** Frees the memory that makes scans skip hidden records, if none is left. */
  forgetHidden(): void {
    if (this.#flushedCount === 0 && this.readableCount !== null) this.#hidden.clear();
  }

  /** False if the range has no flushed or deleted records. */
  mayHaveDeletedIn(range: KeyRange): boolean {
    return (
      this.#flushedCount > 0 || this.tombstones.list.some((each) => intersectionOf(each, range) !== null)
    );
  }

  /** Starts maintaining the Redis state if necessary. This scans the Redis keys, so it happens before there are many. */
  turnOnRedis(): void {
    if (!this.#redis.isOn) this.#redis.turnOn(this.state, this.unflushedIn(rangeOf(REDIS_PREFIX)));
  }

  /** Pins the currently visible keys. The pin ends if another state is installed. */
  pin(): KeyPin {
    const flushedThrough = this.#flushedThrough;
    const goneThroughMs = this.#goneThroughMs;
    const endedLeases = this.#leases.endedBy(goneThroughMs);
    const tombstones = this.tombstones.list;
    const { offsets } = this.clock;
    return this.#pinned.pin(this.#version, (record, key) => {
      if (recordVersion(record) < flushedThrough || isHiddenBy(tombstones, key, record)) return false;
      return !isExpiredAt(record, goneThroughMs, offsets) && !endedLeases.has(recordLease(record));
    });
  }

  /** The number of open pins and the bytes that they hold. */
  get pinned(): { readonly count: number; readonly bytes: number } {
    return this.#pinned;
  }

  /** Returns the stored `record` as a write at `stampMs` sees it. A hidden or expired record is removed first. */
  current(key: string, stampMs: number, record: Uint8Array | undefined): Uint8Array | undefined {
    if (record === undefined) return undefined;
    if (!this.#isDeleted(record, key) && !this.#isDue(record, stampMs)) {
      if (this.#quotas.evicting.length > 0) this.uses.note(key, false);
      return record;
    }
    this.removeGone(key, record);
    return undefined;
  }

  /** Groups the next `changes` changes into one transaction, whose records carry the version of the last change. */
  beginTransaction(changes: number): void {
    this.#transaction.after = this.#version;
    this.#transaction.last = this.#version + changes;
    if (changes > 1) this.#history.transaction = this.#transaction.last;
  }

  /**
   * Replaces the key's record `old` with `record`, which must have the next version. `isLock` marks a put
   * that acquires a lock.
   */
  put(key: string, old: Uint8Array | undefined, record: Uint8Array, isLock = false): void {
    this.#nameTransaction(record);
    const version = this.#change('put', key, record, old);
    assert(recordVersion(record) === version, 'versions are used in order');
    if (old === undefined) this.#count++;
    if (!this.#quotas.isEmpty) this.#quotas.changed(key, old, record);
    this.#replace(key, old, record, isLock);
  }

  /** Replaces the record with one of the same version. This is not a change, and watches do not see it. */
  touch(key: string, old: Uint8Array, record: Uint8Array): void {
    assert(recordVersion(record) === recordVersion(old), 'a touch keeps the version');
    if (this.#quotas.evicting.length > 0) this.#quotas.changed(key, old, record);
    this.#nameTransaction(record);
    this.#replace(key, old, record);
  }

  /** Restores a record from a backup. This is not a change, and watches do not see it. */
  restore(key: string, record: Uint8Array): void {
    const old = this.stored(key);
    if (old === undefined) this.#count++;
    if (!this.#quotas.isEmpty) this.#quotas.changed(key, old, record);
    this.#replace(key, old, record);
  }

  /** Prepares an empty store for the records of a backup. New versions continue above `version`. */
  restart(version: number): void {
    assert(this.#count + this.#flushedCount === 0, 'the store has no records');
    this.#flushedThrough = 0;
    this.tombstones.clear();
    this.#quotas.countAllVersions();
    this.#skipTo(Math.max(this.#version, version));
  }

  /** The number of changes that this process has applied. Unlike the version, it does not jump at a restore or a snapshot. */
  get changeCount(): number {
    return this.#version - this.#skippedVersions;
  }

  /** Makes new versions continue above this one. */
  raise(version: number): void {
    if (version > this.#version) this.#skipTo(version);
  }

  /** Skips ahead to `version`. The change history restarts, because it needs one change for every version. */
  #skipTo(version: number): void {
    this.#skippedVersions += version - this.#version;
    this.#version = version;
    this.#changes.dropThrough(version);
    this.beginHistory();
  }

  /** Starts a new, empty history at the current state. */
  beginHistory(): void {
    this.#history.begin(this.state);
  }

  delete(key: string, old: Uint8Array): void {
    this.#remove(key, old, 'delete');
  }

  /** Deletes a key for a quota, in a transaction of its own. */
  evict(key: string, old: Uint8Array): void {
    this.beginTransaction(1);
    this.delete(key, old);
    this.#redis.removed(key, 'evicted');
  }

  /** Deletes the keys of a range with one change. Their records stay until they are removed. */
  deleteRange(range: KeyRange): void {
    this.tombstones.add(range, this.#version + 1);
    this.#hidden.hide(range);
    this.announce(range);
    this.#quotas.rangeDeleted(range, this.#version);
    this.#redis.flushed(this.#version, range);
    this.#storage.prepareScan?.(namespaces.record);
  }

  /** Records the change by which keys have just been hidden. See `Announcement`. */
  announce(range: KeyRange | null): void {
    this.#version++;
    this.hasNewDeadlines = true;
    const value =
      range === null ? undefined : Buffer.from(JSON.stringify({ start: range.start, end: range.end }));
    const isBrief = range === null || this.#quotas.isBriefRange(range, this.#history.hasDefaultLimits);
    this.#history.append('announcement', '', value, isBrief);
    this.#onChange(this.#version, range === null ? NO_KEY : ANY_KEY);
    if (range !== null) this.#redis.observer?.hidden(range);
  }

  /** Removes all keys. Their records stay until they are purged. */
  flush(): void {
    this.#flushedThrough = this.#change('flush', '', null, undefined);
    this.tombstones.clear();
    this.#hidden.hide({ start: '', end: null });
    this.#flushedCount += this.#count;
    this.#count = 0;
    this.hasNewDeadlines = true;
    this.#quotas.flushed();
    this.#redis.flushed(this.#version);
    this.#redis.observer?.hidden(rangeOf(''));
  }

  /** Hides the keys that have expired by `stampMs`. Their records stay until they are removed. */
  expire(stampMs: number): void {
    this.#goneThroughMs = stampMs;
    this.#history.goneThroughMs = stampMs;
  }

  /** Removes a hidden or expired record. `endsLease` is true within the transaction that ends the record's lease. */
  removeGone(key: string, record: Uint8Array, endsLease = false): void {
    if (this.isFlushed(record)) return this.#purge(key, record);
    const { list, announcesLeases } = this.tombstones;
    if (isHiddenBy(list, key, record)) return this.#remove(key, record, 'announcedDelete');
    const lease = recordLease(record);
    const isAnnounced =
      announcesLeases && !endsLease && lease !== 0 && !this.#leases.isAlive(lease, this.#goneThroughMs);
    this.#remove(key, record, isAnnounced ? 'announcedExpire' : 'expire');
  }

  isVisible(record: Uint8Array, key: string): boolean {
    return !this.#isDeleted(record, key) && !this.#isDue(record, this.#goneThroughMs);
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

  #isDeleted(record: Uint8Array, key: string): boolean {
    return this.isFlushed(record) || isHiddenBy(this.tombstones.list, key, record);
  }

  /** True if the record or its lease has expired by `stampMs`, or the lease was revoked. */
  #isDue(record: Uint8Array, stampMs: number): boolean {
    if (isExpiredAt(record, stampMs, this.clock.offsets)) return true;
    const lease = recordLease(record);
    return lease !== 0 && !this.#leases.isAlive(lease, stampMs);
  }

  #remove(key: string, old: Uint8Array, type: Exclude<KeyChangeType, 'put' | 'flush'>): void {
    this.#change(type, key, null, old);
    if (type === 'expire' || type === 'announcedExpire') this.#reportExpiry(key, old);
    if (type === 'delete' || type === 'expire') this.#redis.observer?.changed(key, type === 'expire');
    this.#count--;
    if (!this.#quotas.isEmpty) this.#quotas.changed(key, old, undefined);
    this.#replace(key, old, undefined);
  }

  /** Reports the fields of a hash if they have ended before its own TTL and its lease. */
  #reportExpiry(key: string, record: Uint8Array): void {
    const times = fieldTimesOf(record);
    const endMs = times === null ? Infinity : fieldsEndAtMs(record, this.clock.offsets);
    const lease = recordLease(record);
    const isEmptied =
      endMs !== Infinity &&
      !isOwnTtlOver(record, endMs, this.clock.offsets) &&
      (lease === 0 || this.#leases.isAlive(lease, endMs));
    if (times !== null && isEmptied) this.#redis.removedFields(key, times.count, true);
    else this.#redis.removed(key, 'expired');
  }

  #purge(key: string, old: Uint8Array): void {
    this.#flushedCount--;
    this.hasNewDeadlines = true;
    this.#history.append('purge', this.#recordKey(key), old, this.#isBrief(key, old, null));
    this.#replace(key, old, undefined);
  }

  /** Records a change and returns its version. */
  #change(type: KeyChangeType, key: string, record: Uint8Array | null, old: Uint8Array | undefined): number {
    this.#version++;
    if (type === 'flush') this.#history.append(type, '', old);
    else this.#history.append(type, this.#recordKey(key), old, this.#isBrief(key, old, record));
    this.#onChange(this.#version, key);
    return this.#version;
  }

  #isBrief(key: string, old: Uint8Array | undefined, record: Uint8Array | null): boolean {
    return !this.#quotas.isEmpty && this.#quotas.isBrief(key, old, record, this.#history.hasDefaultLimits);
  }

  #replace(key: string, old: Uint8Array | undefined, record: Uint8Array | undefined, isLock = false): void {
    if (this.#pinned.count > 0) this.#pinned.changes(key, old);
    const storageKey = this.#recordKey(key);
    const database = databaseOf(storageKey, this.#redis.reservedDatabases, namespaces.record.length);
    if (record !== undefined && database !== null) this.expiry.chooseRedisBase(record);
    if (this.expiry.replace(storageKey, old, record)) this.hasNewDeadlines = true;
    const lease = record === undefined ? 0 : recordLease(record);
    if (lease !== 0 || (record !== undefined && storedExpiryMs(record) !== 0)) this.expiringWrites++;
    const fieldCount = expiringFieldsIn(record);
    if (fieldCount > 0) this.expiringWrites += Math.max(0, fieldCount - expiringFieldsIn(old));
    const before = old === undefined ? 0 : recordLease(old);
    if (lease !== before) this.#leases.move(key, before, lease, isLock ? member.lock : member.other);
    this.#hash.replaceRecord(storageKey, old, record);
    if (!this.#redis.isOn && old === undefined && key.startsWith(REDIS_PREFIX)) this.turnOnRedis();
    if (this.#redis.isOn && this.#redis.replaced(database, key, old, record)) this.hasNewDeadlines = true;
    // Write last, because the storage may overwrite `old` in place.
    if (record === undefined) this.#storage.delete(storageKey);
    else {
      this.#hidden.written(key);
      this.#redis.observer?.changed(key, false);
      this.#storage.put(storageKey, record);
    }
  }
}

const expiringFieldsIn = (record: Uint8Array | undefined): number =>
  (record && fieldTimesOf(record))?.count ?? 0;
