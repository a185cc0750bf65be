/**
 * Changes as bytes, the same in memory and in the storage: entries as in keyed-entry.ts, with the new record of the key as their
 * value. Their versions follow each other; whoever keeps a segment of them knows the first.
 */
import { bufferOf } from '../../base/buffer-of.ts';
import { assert } from '../../base/assert.ts';
import type { ChangeType } from '../change-event.ts';
import { HEADER_BYTES, entryBytes, entryEnd, keyAt, keyEnd, writeEntry } from '../keyed-entry.ts';

/** The place in this list is the type's number in storage. */
const types: readonly ChangeType[] = ['put', 'delete', 'expire', 'flush'];

export interface StoredChange {
  readonly type: ChangeType;
  readonly key: string;
  /** Null if the key is gone: a put has one, and nothing else has. */
  readonly record: Uint8Array | null;
}

/** What a change counts as beside its key and its record. */
const OVERHEAD_BYTES = 64;

/** Bytes that `writeChange` takes. */
export const encodedBytes = entryBytes;

/** What changes that are encoded in so many bytes count as: the same on every server, for it decides what is kept. */
export const countedBytes = (encoded: number, changes = 1): number =>
  encoded + changes * (OVERHEAD_BYTES - HEADER_BYTES);

/** Writes a change at `at`, with a copy of the record, and returns where it ends. There must be room. */
export function writeChange(
  bytes: Buffer,
  at: number,
  type: ChangeType,
  key: string,
  record: Uint8Array | null,
): number {
  assert((record !== null) === (type === 'put'), 'a put has a record, and nothing else has');
  return writeEntry(bytes, at, types.indexOf(type), key, record);
}

/** Where the change at `at` ends. */
export const changeEnd = entryEnd;

/** How many changes a segment holds, which takes no look at their contents; null if the bytes are no segment. */
export function countChanges(bytes: Uint8Array): number | null {
  let changes = 0;
  for (let at = 0; at < bytes.length; at = changeEnd(bytes, at)) {
    const isWhole = at + HEADER_BYTES <= bytes.length && changeEnd(bytes, at) <= bytes.length;
    if (!isWhole || types[bytes[at] ?? types.length] === undefined) return null;
    changes++;
  }
  return changes;
}

/** Where the change stands that comes so many changes behind the one at `at`. */
export function skipChanges(bytes: Uint8Array, at: number, changes: number): number {
  let next = at;
  for (let i = 0; i < changes; i++) next = changeEnd(bytes, next);
  return next;
}

/** The keys of the changes of a segment; that of a flush is empty. */
export function decodeKeys(segment: Uint8Array): string[] {
  const bytes = bufferOf(segment);
  const keys: string[] = [];
  for (let at = 0; at < bytes.length; at = changeEnd(bytes, at)) {
    keys.push(keyAt(bytes, at));
  }
  return keys;
}

/** The changes of what is known to be a segment; they alias it. */
export function decodeSegment(segment: Uint8Array): StoredChange[] {
  const bytes = bufferOf(segment);
  const changes: StoredChange[] = [];
  for (let at = 0; at < bytes.length;) {
    const type = types[bytes.readUInt8(at)];
    assert(type !== undefined, 'what was encoded is decoded');
    const recordAt = keyEnd(bytes, at);
    const end = changeEnd(bytes, at);
    changes.push({
      type,
      key: keyAt(bytes, at),
      record: type === 'put' ? bytes.subarray(recordAt, end) : null,
    });
    at = end;
  }
  return changes;
}
