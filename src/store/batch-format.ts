import { bufferOf } from '../base/buffer-of.ts';
import { copyShared } from '../base/copy-shared.ts';
import { KvraftError } from '../base/errors.ts';
import { FILES } from '../base/state-files.ts';
import type { Entry, Layered } from './byte-map.ts';
import { KEY_BYTES_MAX } from './keys.ts';
import type { StateKey } from './store.ts';

/*
 * Entries as bytes, one after the other: key length (u16), value length (u32, all ones for a deleted key), key,
 * value. Numbers are little-endian.
 */

const HEADER_BYTES = 6;
const DELETED = 0xffff_ffff;

/** Bytes that `writeRecord` takes. */
export function recordBytes(key: StateKey, value: Layered): number {
  return HEADER_BYTES + key.length + (value === null ? 0 : value.length);
}

/** Writes an entry at `offset` and returns the offset behind it. */
export function writeRecord(target: Buffer, offset: number, key: StateKey, value: Layered): number {
  writeHeader(target, offset, key.length, value === null ? DELETED : value.length);
  const valueOffset = offset + HEADER_BYTES + target.write(key, offset + HEADER_BYTES, 'latin1');
  if (value === null) return valueOffset;
  target.set(value, valueOffset);
  return valueOffset + value.length;
}

/** Bytes that `writeEntry` takes. */
export const entryRecordBytes = ({ bytes }: Entry): number => HEADER_BYTES + bytes.length;

/** As `writeRecord`, of an entry as it lies in memory. */
export function writeEntry(target: Buffer, offset: number, entry: Entry): number {
  const { bytes, keyBytes, isDeleted } = entry;
  writeHeader(target, offset, keyBytes, isDeleted ? DELETED : bytes.length - keyBytes);
  copyShared(bytes, target, offset + HEADER_BYTES);
  return offset + entryRecordBytes(entry);
}

function writeHeader(target: Buffer, offset: number, keyBytes: number, valueBytes: number): void {
  target.writeUInt16LE(keyBytes, offset);
  target.writeUInt32LE(valueBytes, offset + 2);
}

/** An entry, read. Its value is a view of the bytes that it was read from. */
export interface StoredRecord {
  readonly key: StateKey;
  readonly value: Layered;
}

/** Calls `visit` for every entry. Values are views of `bytes`. Throws `PROTOCOL` where they are no entries. */
export function readRecords(bytes: Uint8Array, visit: (key: StateKey, value: Layered) => void): void {
  const buffer = bufferOf(bytes);
  for (let offset = 0; offset < buffer.length;) {
    if (offset + HEADER_BYTES > buffer.length) throw malformed(offset, 'the end is missing');
    const keyBytes = buffer.readUInt16LE(offset);
    const valueBytes = buffer.readUInt32LE(offset + 2);
    if (keyBytes === 0 || keyBytes > KEY_BYTES_MAX) throw malformed(offset, `a key of ${keyBytes} bytes`);
    const valueAt = offset + HEADER_BYTES + keyBytes;
    const end = valueBytes === DELETED ? valueAt : valueAt + valueBytes;
    if (end > buffer.length) throw malformed(offset, 'the end is missing');
    const key = buffer.toString('latin1', offset + HEADER_BYTES, valueAt);
    visit(key, valueBytes === DELETED ? null : buffer.subarray(valueAt, end));
    offset = end;
  }
}

/** Whether there may be a piece of a file among these entries, which are in the order of their keys: seen without a look at each. */
export const mayHoldPieces = (sorted: Uint8Array): boolean =>
  sorted.length > HEADER_BYTES && (sorted[HEADER_BYTES] as number) <= FILES.charCodeAt(0);

/** The entries of all pieces, each key once, in the order of their keys. */
export function sortedRecords(pieces: readonly Uint8Array[]): StoredRecord[] {
  const records: StoredRecord[] = [];
  for (const piece of pieces) readRecords(piece, (key, value) => void records.push({ key, value }));
  return records.sort((a, b) => (a.key < b.key ? -1 : 1));
}

const malformed = (offset: number, what: string): KvraftError =>
  new KvraftError('PROTOCOL', `malformed entries of a state at byte ${offset}: ${what}`);
