import { assert } from '../../base/assert.ts';
import { KvraftError } from '../../base/errors.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import type { StateKey, StateStorage } from '../../store/store.ts';
import { parseSortableNumber, sortableNumber } from '../binary.ts';
import { ChangeQueue } from './change-queue.ts';
import type { ChangeEvent, ChangeType } from '../change-event.ts';
import { countChanges, countedBytes, decodeKeys, decodeSegment, skipChanges } from './change-segment.ts';
import { namespaces, prefixRange } from '../namespaces.ts';
import { decodeRecord } from '../records.ts';

/** Versions of the events of a segment that stands in the storage. */
interface SavedSegment {
  readonly first: number;
  readonly last: number;
}

/**
 * So many of the newest changes stay where they take up to so many times the limit: a burst of long values would else leave
 * watches behind that had seen everything a moment before.
 */
const NEWEST = 32;
const NEWEST_TIMES_MAX = 4;

/**
 * The last changes of a cluster of release 1, from which watches resume: later ones stand in the history. Every version is one change, so
 * versions are contiguous. The oldest events go when all together take more than `bytesMax`, or a few long ones several times that; it counts what the events hold and not when they were
 * saved, so all replicas keep the same ones.
 *
 * In the storage events stand in segments, which `save` adds; most events of a busy server come and go between two
 * saves and are never written. A segment goes when its last event has.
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

  /** The version of the last event that is gone; 0 if all are there. */
  get compactedThrough(): number {
    return this.#changes.first - 1;
  }

  /** The version of the newest event, or the one below the first that is to come. */
  get last(): number {
    return this.#changes.last;
  }

  /** Events of earlier versions go soon, if there are many more. */
  get safeFrom(): number {
    return this.#bytes * 2 < this.#bytesMax ? this.#changes.first : this.#changes.middle();
  }

  /** What the events count as. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Copies the record. */
  append(version: number, type: ChangeType, key: string, record: Uint8Array | null): void {
    assert(version === this.#changes.last + 1, 'every version has one change');
    this.#bytes += countedBytes(this.#changes.push(type, key, record));
    while (this.#isTooLong()) this.#bytes -= countedBytes(this.#changes.shift());
  }

  /** Forgets all events: the next one is of the version above. */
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
   * Events from version `from` on, at most `limit`, and none after so many bytes: one at least, if there is one.
   * `compacted` if the first of them is gone.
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

  /** The keys of the events from version `from` on, in their order, at most `limit`; `compacted` if the first of them is gone. */
  keys(from: number, limit?: number): string[] | 'compacted' {
    if (from < this.#changes.first) return 'compacted';
    const keys: string[] = [];
    for (const { bytes } of this.#changes.segments(from, limit)) {
      for (const key of decodeKeys(bytes)) keys.push(key);
    }
    return keys;
  }

  /**
   * Brings the storage up to date, with about so many bytes a call: false if there is more. The storage is to keep
   * `compactedThrough` elsewhere.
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

  /** Takes the events of versions above `compactedThrough` up to `last` from the storage; null: those that there are. */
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
    if (changes === null || first > next) throw damaged(`has no event of version ${next}`);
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
  new KvraftError('STORE_DAMAGED', `the stored change log ${what}: restore this server from the others`);
