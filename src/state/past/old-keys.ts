import { invalid, KvraftError } from '../../common/errors.ts';
import { type Layer, mergeLayers } from '../../base/merge-layers.ts';
import type { StateKey } from '../../storage/store/store.ts';
import type { ClusterClock } from '../cluster/clock.ts';
import { decodeLease, leaseEndOf, leaseKey, type Leases } from '../leases/leases.ts';
import { namespaces } from '../format/namespaces.ts';
import { type RangePage, type RangeQuery, takePage } from '../keys/range.ts';
import { isHiddenBy, type RangeTombstone, type RangeTombstones } from '../keys/range-tombstones.ts';
import {
  keyOfRecord,
  isExpiredAt,
  recordKey,
  recordLease,
  recordVersion,
  type TimeOffsets,
} from '../format/records.ts';
import type { History } from '../history/history.ts';
import type { Moment } from '../history/moment.ts';
import { scopeOf } from '../format/history-shares.ts';
import type { PagedValues } from '../history/paged-values.ts';

export interface HistoryParts {
  readonly storage: PagedValues;
  readonly history: History;
  readonly leases: Pick<Leases, 'endsAtMs'>;
  readonly clock: Pick<ClusterClock, 'at' | 'downtimeSinceMs'>;
  readonly tombstones: Pick<RangeTombstones, 'at'>;
}

const RECORDS_END = String.fromCharCode(namespaces.record.charCodeAt(0) + 1);

/** Returns the error for a read at a future or compacted version, or null if the version can be read. */
export function versionError(
  at: number,
  { version, oldestVersion }: { readonly version: number; readonly oldestVersion: number },
): KvraftError | null {
  if (at > version) {
    const message = `version ${at} does not exist yet: the current version is ${version}`;
    return invalid(message);
  }
  if (at >= oldestVersion || at === version) return null;
  const message = `version ${at} has been compacted: use version ${oldestVersion} or later`;
  return new KvraftError('COMPACTED', message, { version: oldestVersion });
}

/** Returns the client-chosen name of a lease that has been removed, or undefined if it had none or is no longer in the history. */
export function formerLeaseName(history: History, lease: number): bigint | undefined {
  const [removal] = history.entriesOf(leaseKey(lease), history.present);
  return removal && decodeLease(removal.value)?.name;
}

/**
 * The keys as they were at one moment in the history. An update that took no version, such as a new TTL,
 * appears at the version of the record that it modified.
 */
export class OldKeys {
  readonly #parts: HistoryParts;
  readonly #moment: Moment;
  #tombstones: readonly RangeTombstone[] | null = null;
  #offsets: TimeOffsets | null = null;
  /** Caches the last lease, because neighbouring keys often share one. */
  #lease = { id: 0, isAlive: true };

  constructor(parts: HistoryParts, moment: Moment) {
    this.#parts = parts;
    this.#moment = moment;
  }

  /** Returns the key's record as a reader saw it, or undefined if it was missing, expired or flushed. */
  visible(key: string): Uint8Array | undefined {
    const record = this.stored(recordKey(key));
    return record !== undefined && this.#isVisible(record, key) ? record : undefined;
  }

  /** Like `visible`, but also returns a record whose TTL or lease had ended. */
  unflushed(key: string): Uint8Array | undefined {
    const record = this.stored(recordKey(key));
    return record === undefined || this.#isFlushed(record, key) ? undefined : record;
  }

  /** Returns the record that was stored under a storage key, even if it was expired or flushed. */
  stored(storageKey: StateKey): Uint8Array | undefined {
    const { storage, history } = this.#parts;
    const today = storage.lazyGet(storageKey);
    if (today !== undefined && recordVersion(today) <= this.#moment.version) return today;
    const before = history.find(storageKey, this.#moment);
    if (before === null) return today;
    return before.length === 0 ? undefined : storage.readable(storageKey, before);
  }

  /** Returns a page of the keys that were visible. */
  range(query: RangeQuery): RangePage {
    return takePage(this.#scan(query), query, (record, key) => this.#isVisible(record, key));
  }

  /**
   * Returns a page of the keys that disappeared with the next change, a flush or an announcement. `after` is the state that it
   * left. TTLs do not count, because watches learn of an expired key only when it is removed.
   */
  hiddenNext(after: OldKeys, query: RangeQuery): RangePage {
    const isHidden = (record: Uint8Array, key: string): boolean =>
      !this.isDeleted(record, key) && after.isDeleted(record, key);
    return takePage(this.#scan(query), query, isHidden);
  }

  /** Scans the current keys merged with the keys removed since the moment. */
  *#scan(query: RangeQuery): Generator<[string, Uint8Array | null], undefined> {
    const { storage, history } = this.#parts;
    const { reverse = false } = query;
    const start = recordKey(query.start);
    const end = query.end === null ? RECORDS_END : recordKey(query.end);
    const today = storage.lazyRange({ start, end, reverse, withDeleted: true }) as Layer<Uint8Array>;
    const layers = [...history.removed(start, end, reverse, this.#moment, scopeOf([query])), today];
    for (const [storageKey, record] of mergeLayers(layers, reverse)) {
      const isOld = record !== null && record.length > 0 && recordVersion(record) <= this.#moment.version;
      yield [keyOfRecord(storageKey), isOld ? record : (this.stored(storageKey) ?? null)];
    }
    return undefined;
  }

  #isVisible(record: Uint8Array, key: string): boolean {
    this.#offsets ??= this.#parts.clock.at(this.#moment);
    return !isExpiredAt(record, this.#moment.goneThroughMs, this.#offsets) && !this.isDeleted(record, key);
  }

  /** True if a flush, a range tombstone or the end of its lease had hidden the record. */
  isDeleted(record: Uint8Array, key: string): boolean {
    if (this.#isFlushed(record, key)) return true;
    const { goneThroughMs } = this.#moment;
    const id = recordLease(record);
    if (id === 0) return false;
    if (id !== this.#lease.id) this.#lease = { id, isAlive: this.#leaseEndMs(id) > goneThroughMs };
    return !this.#lease.isAlive;
  }

  /** True if a flush or a range tombstone had hidden the record. */
  #isFlushed(record: Uint8Array, key: string): boolean {
    this.#tombstones ??= this.#parts.tombstones.at(this.#moment);
    return recordVersion(record) < this.#moment.flushedThrough || isHiddenBy(this.#tombstones, key, record);
  }

  #leaseEndMs(lease: number): number {
    const before = this.#parts.history.find(leaseKey(lease), this.#moment);
    return before === null ? this.#parts.leases.endsAtMs(lease) : leaseEndOf(before);
  }
}
