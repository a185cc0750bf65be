/**
 * The encoding of changes, both in memory and in the storage: entries as in keyed-entry.ts, whose value is
 * the key's new record. Versions are consecutive and not stored, so the owner of a segment must know its
 * first version.
 */
import { bufferOf } from '../../base/buffer-of.ts';
import { assert } from '../../base/assert.ts';
import type { ChangeType } from '../format/change-event.ts';
import { HEADER_BYTES, entryBytes, entryEnd, keyAt, keyEnd, writeEntry } from '../format/keyed-entry.ts';

/** The index in this list is the type's number in storage. */
const types: readonly ChangeType[] = ['put', 'delete', 'expire', 'flush'];

export interface StoredChange {
  readonly type: ChangeType;
  readonly key: string;
  /** The new record for a put, and null for all other types. */
  readonly record: Uint8Array | null;
}

/** The accounted size of a change, in addition to its key and record. */
const OVERHEAD_BYTES = 64;

/** The number of bytes that `writeChange` writes. */
export const encodedBytes = entryBytes;

/**
 * Converts an encoded size to the accounted size. It decides which changes are kept, so it must be the same
 * on every server.
 */
export const countedBytes = (encoded: number, changes = 1): number =>
  encoded + changes * (OVERHEAD_BYTES - HEADER_BYTES);

/** Writes a change at `at`, copying the record, and returns the offset after it. The buffer must be large enough. */
export function writeChange(
  bytes: Buffer,
  at: number,
  type: ChangeType,
  key: string,
  record: Uint8Array | null,
): number {
  assert((record !== null) === (type === 'put'), 'only a put has a record');
  return writeEntry(bytes, at, types.indexOf(type), key, record);
}

/** Returns the offset after the change at `at`. */
export const changeEnd = entryEnd;

/** Counts the changes in a segment without decoding them. Returns null if the bytes are not a valid segment. */
export function countChanges(bytes: Uint8Array): number | null {
  let changes = 0;
  for (let at = 0; at < bytes.length; at = changeEnd(bytes, at)) {
    const isWhole = at + HEADER_BYTES <= bytes.length && changeEnd(bytes, at) <= bytes.length;
    if (!isWhole || types[bytes[at] ?? types.length] === undefined) return null;
    changes++;
  }
  return changes;
}

/** Returns the offset reached by skipping `changes` changes from `at`. */
export function skipChanges(bytes: Uint8Array, at: number, changes: number): number {
  let next = at;
  for (let i = 0; i < changes; i++) next = changeEnd(bytes, next);
  return next;
}

/** Returns the keys of the changes in a segment. A flush has an empty key. */
export function decodeKeys(segment: Uint8Array): string[] {
  const bytes = bufferOf(segment);
  const keys: string[] = [];
  for (let at = 0; at < bytes.length; at = changeEnd(bytes, at)) {
    keys.push(keyAt(bytes, at));
  }
  return keys;
}

/** Decodes a segment that is known to be valid. The records are views of it. */
export function decodeSegment(segment: Uint8Array): StoredChange[] {
  const bytes = bufferOf(segment);
  const changes: StoredChange[] = [];
  for (let at = 0; at < bytes.length;) {
    const type = types[bytes.readUInt8(at)];
    assert(type !== undefined, 'the change type is valid');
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
