/**
 * The changes that a cluster made at release 1, which had no history. Watches can resume from them until the next compaction. Nothing
 * is appended.
 *
 * A segment is stored under the version of its first change. It consists of entries as in `format/keyed-entry.ts`, one for each
 * version, whose value is the key's new record.
 */
import { KvraftError } from '../../common/errors.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { parseSortableNumber } from '../format/binary.ts';
import type { ChangeEvent, ChangeType } from '../format/change-event.ts';
import { entryEnd, HEADER_BYTES, keyAt, keyEnd } from '../format/keyed-entry.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { decodeRecord } from '../format/records.ts';

/** The index in this list is the type's number in storage. */
const TYPES: readonly ChangeType[] = ['put', 'delete', 'expire', 'flush'];

interface Segment {
  readonly key: StateKey;
  readonly first: number;
  readonly last: number;
  readonly bytes: Buffer;
}

export class ChangeLog {
  readonly #storage: StateStorage;
  /** Oldest first. The first segment can start with changes that have been dropped. */
  #segments: Segment[] = [];
  /** The storage keys of the segments that the next `save` deletes. */
  #dropped: StateKey[] = [];
  #compactedThrough = 0;

  constructor(storage: StateStorage) {
    this.#storage = storage;
  }

  /** The changes up to this version have been dropped. The state hash covers this number, even if the log is empty. */
  get compactedThrough(): number {
    return this.#compactedThrough;
  }

  /** The version of the newest change, or `compactedThrough` if the log is empty. */
  get last(): number {
    return this.#segments.at(-1)?.last ?? this.#compactedThrough;
  }

  /** The memory that the changes take. */
  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Drops all changes. The version must be at least `last`. */
  dropThrough(version: number): void {
    for (const { key } of this.#segments) this.#dropped.push(key);
    this.#segments = [];
    this.#compactedThrough = version;
  }

  /**
   * Returns up to `limit` changes from version `from`, stopping after about `bytesMax` but returning at least one. Returns `compacted`
   * if the log does not have the first.
   */
  read(from: number, limit: number, bytesMax = Infinity): ChangeEvent[] | 'compacted' {
    if (from <= this.#compactedThrough || from > this.last) return 'compacted';
    const events: ChangeEvent[] = [];
    let readBytes = 0;
    for (const { first, bytes } of this.#segments.filter(({ last }) => last >= from)) {
      for (let at = 0, version = first; at < bytes.length; at = entryEnd(bytes, at), version++) {
        if (version < from) continue;
        const type = TYPES[bytes.readUInt8(at)] as ChangeType;
        const end = entryEnd(bytes, at);
        const record = type === 'put' ? decodeRecord(bytes.subarray(keyEnd(bytes, at), end)) : null;
        events.push({ version, key: keyAt(bytes, at), type, record });
        readBytes += end - at;
        if (events.length >= limit || readBytes >= bytesMax) return events;
      }
    }
    return events;
  }

  /** Deletes the dropped segments from the storage. The caller must save `compactedThrough` separately. */
  save(): void {
    for (const key of this.#dropped.splice(0)) this.#storage.delete(key);
  }

  /** Loads the changes after `compactedThrough` from the storage. Throws `STORE_DAMAGED`. */
  load(compactedThrough: number): void {
    this.#compactedThrough = compactedThrough;
    this.#segments = [];
    this.#dropped = [];
    for (const [key, bytes] of this.#storage.range(prefixRange(namespaces.change))) {
      const first = parseSortableNumber(key, 1);
      const count = countChanges(bytes);
      const next = this.last + 1;
      if (count === null || first > next) {
        const message = `the stored change log is missing the event of version ${next}: rebuild this server from the others`;
        throw new KvraftError('STORE_DAMAGED', message);
      }
      const last = first + count - 1;
      if (last < next) this.#dropped.push(key);
      else this.#segments.push({ key, first, last, bytes: Buffer.from(bytes) });
    }
  }
}

/** Returns null if the bytes are not a valid segment. */
function countChanges(bytes: Uint8Array): number | null {
  let count = 0;
  for (let at = 0; at < bytes.length; at = entryEnd(bytes, at)) {
    const isWhole = at + HEADER_BYTES <= bytes.length && entryEnd(bytes, at) <= bytes.length;
    if (!isWhole || TYPES[bytes[at] ?? TYPES.length] === undefined) return null;
    count++;
  }
  return count;
}
