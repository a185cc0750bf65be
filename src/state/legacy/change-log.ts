import { assert } from '../../base/assert.ts';
import { KvraftError } from '../../common/errors.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import type { StateKey, StateStorage } from '../../replication/store/store.ts';
import { parseSortableNumber, sortableNumber } from '../format/binary.ts';
import { ChangeQueue } from './change-queue.ts';
import type { ChangeEvent, ChangeType } from '../format/change-event.ts';
import { countChanges, countedBytes, decodeKeys, decodeSegment, skipChanges } from './change-segment.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { decodeRecord } from '../format/records.ts';

/** The version range of a segment in the storage. */
interface SavedSegment {
  readonly first: number;
  readonly last: number;
}

/**
 * The newest `NEWEST` changes are kept even if they take up to `NEWEST_TIMES_MAX` times the size limit.
 * Otherwise a burst of large values would cancel watches that were up to date a moment before.
 */
const NEWEST = 32;
const NEWEST_TIMES_MAX = 4;

/**
 * The recent changes of a release 1 cluster, from which watches resume. Later releases use the history
 * instead. Every version is one change, so versions are contiguous. The oldest events are dropped when the
 * total exceeds `bytesMax` (or several times that, for a few large events). The size depends only on the
 * events and not on when they were saved, so all replicas keep the same ones.
 *
 * `save` appends events to the storage in segments. On a busy server, most events are dropped between two
 * saves and never written. A segment is deleted once its last event has been dropped.
 */
export class ChangeLog {
  readonly #storage: StateStorage;
  readonly #bytesMax: number;
  #changes = new ChangeQueue(1);
  #bytes = 0;
  readonly #saved = new RingQueue<SavedSegment>();
  #savedThrough = 0;

  constructor(storage: StateStorage, bytesMax: number) {
    this.#storage = storage;
    this.#bytesMax = bytesMax;
  }

  /** The version of the last dropped event, or 0 if none has been dropped. */
  get compactedThrough(): number {
    return this.#changes.first - 1;
  }

  /** The version of the newest event, or the version before the next one if the log is empty. */
  get last(): number {
    return this.#changes.last;
  }

  /** Events before this version will be dropped soon if many more arrive. */
  get safeFrom(): number {
    return this.#bytes * 2 < this.#bytesMax ? this.#changes.first : this.#changes.middle();
  }

  /** The accounted size of the events. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Appends a change, copying its record. */
  append(version: number, type: ChangeType, key: string, record: Uint8Array | null): void {
    assert(version === this.#changes.last + 1, 'every version has one change');
    this.#bytes += countedBytes(this.#changes.push(type, key, record));
    while (this.#isTooLong()) this.#bytes -= countedBytes(this.#changes.shift());
  }

  /** Drops all events. The next event has the version after this one. */
  restart(version: number): void {
    this.#changes = new ChangeQueue(version + 1);
    this.#bytes = 0;
    this.#savedThrough = version;
  }

  #isTooLong(): boolean {
    const areFew = this.#changes.last - this.#changes.first < NEWEST;
    return this.#bytes > (areFew ? NEWEST_TIMES_MAX : 1) * this.#bytesMax;
  }

  /**
   * Returns up to `limit` events from version `from`, stopping after about `bytesMax` but returning at least
   * one if any exists. Returns `compacted` if the first has been dropped.
   */
  read(from: number, limit: number, bytesMax = Infinity): ChangeEvent[] | 'compacted' {
    if (from < this.#changes.first) return 'compacted';
    const events: ChangeEvent[] = [];
    let readBytes = 0;
    for (const { bytes } of this.#changes.segments(from, limit)) {
      if (readBytes >= bytesMax) break;
      readBytes += bytes.length;
      for (const { type, key, record } of decodeSegment(Buffer.from(bytes))) {
        events.push({
          version: from + events.length,
          key,
          type,
          record: record === null ? null : decodeRecord(record),
        });
      }
    }
    return events;
  }

  /** Returns the keys of up to `limit` events from version `from`, or `compacted` if the first has been dropped. */
  keys(from: number, limit?: number): string[] | 'compacted' {
    if (from < this.#changes.first) return 'compacted';
    const keys: string[] = [];
    for (const { bytes } of this.#changes.segments(from, limit)) {
      for (const key of decodeKeys(bytes)) keys.push(key);
    }
    return keys;
  }

  /**
   * Writes about `bytesMax` of new events to the storage, and returns false if more remain. The caller must
   * save `compactedThrough` separately.
   */
  save(bytesMax = Infinity): boolean {
    for (let first = this.#saved.peek(); first !== undefined; first = this.#saved.peek()) {
      if (first.last > this.compactedThrough) break;
      this.#saved.shift();
      this.#storage.delete(segmentKey(first.first));
    }
    let savedBytes = 0;
    for (const { first, last, bytes } of this.#changes.segments(this.#savedThrough + 1)) {
      if (savedBytes >= bytesMax) return false;
      this.#storage.put(segmentKey(first), bytes);
      this.#saved.push({ first, last });
      this.#savedThrough = last;
      savedBytes += bytes.length;
    }
    return true;
  }

  /** Loads the events after `compactedThrough` from the storage. They must end at `last`, unless that is null. */
  load(compactedThrough: number, last: number | null): void {
    this.#changes = new ChangeQueue(compactedThrough + 1);
    this.#bytes = 0;
    this.#saved.clear();
    for (const [storageKey, bytes] of this.#storage.range(prefixRange(namespaces.change))) {
      this.#loadSegment(parseSortableNumber(storageKey, 1), bytes);
    }
    if (last !== null && this.last !== last) throw damaged(`ends at version ${this.last}, not ${last}`);
    this.#savedThrough = this.last;
  }

  #loadSegment(first: number, bytes: Uint8Array): void {
    const changes = countChanges(bytes);
    const next = this.#changes.last + 1;
    if (changes === null || first > next) throw damaged(`is missing the event of version ${next}`);
    const last = first + changes - 1;
    this.#saved.push({ first, last });
    if (last < next) return;
    const news = bytes.subarray(skipChanges(bytes, 0, next - first));
    this.#changes.pushEncoded(news, last + 1 - next);
    this.#bytes += countedBytes(news.length, last + 1 - next);
  }
}

const segmentKey = (first: number): StateKey => namespaces.change + sortableNumber(first);

const damaged = (what: string): KvraftError =>
  new KvraftError('STORE_DAMAGED', `the stored change log ${what}: rebuild this server from the others`);
