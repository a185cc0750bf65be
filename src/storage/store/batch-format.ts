import { bufferOf } from '../../base/buffer-of.ts';
import { copyShared } from '../../base/copy-shared.ts';
import { KvraftError } from '../../common/errors.ts';
import { FILES } from '../../common/state-files.ts';
import type { Entry, Layered } from '../../common/byte-map.ts';
import { KEY_BYTES_MAX } from './keys.ts';
import type { StateKey } from './store.ts';

/*
 * The encoding of a sequence of entries. Each entry is: key length (u16), value length (u32, all ones for a
 * deleted key), key, value. Numbers are little-endian.
 */

export const HEADER_BYTES = 6;
export const DELETED = 0xffff_ffff;

/** The number of bytes that `writeRecord` writes. */
export function recordBytes(key: StateKey, value: Layered): number {
  return HEADER_BYTES + key.length + (value === null ? 0 : value.length);
}

/** Writes an entry at `offset` and returns the offset after it. */
export function writeRecord(target: Buffer, offset: number, key: StateKey, value: Layered): number {
  writeHeader(target, offset, key.length, value === null ? DELETED : value.length);
  const valueOffset = offset + HEADER_BYTES + target.write(key, offset + HEADER_BYTES, 'latin1');
  if (value === null) return valueOffset;
  target.set(value, valueOffset);
  return valueOffset + value.length;
}

/** The number of bytes that `writeEntry` writes. */
export const entryRecordBytes = ({ bytes }: Entry): number => HEADER_BYTES + bytes.length;

/** Like `writeRecord`, for an entry in the in-memory layout of a `ByteMap`. */
export function writeEntry(target: Buffer, offset: number, entry: Entry): number {
  const { bytes, keyBytes, isDeleted } = entry;
  writeHeader(target, offset, keyBytes, isDeleted ? DELETED : bytes.length - keyBytes);
  copyShared(bytes, target, offset + HEADER_BYTES);
  return offset + entryRecordBytes(entry);
}

export function writeHeader(target: Buffer, offset: number, keyBytes: number, valueBytes: number): void {
  target.writeUInt16LE(keyBytes, offset);
  target.writeUInt32LE(valueBytes, offset + 2);
}

/** A decoded entry. Its value is a view of the encoded bytes. */
export interface StoredRecord {
  readonly key: StateKey;
  readonly value: Layered;
}

/** Calls `visit` for every entry. Values are views of `bytes`. Throws `PROTOCOL` if the bytes are malformed. */
export function readRecords(bytes: Uint8Array, visit: (key: StateKey, value: Layered) => void): void {
  const buffer = bufferOf(bytes);
  for (let offset = 0; offset < buffer.length;) {
    if (offset + HEADER_BYTES > buffer.length) throw malformed(offset, 'truncated entry');
    const keyBytes = buffer.readUInt16LE(offset);
    const valueBytes = buffer.readUInt32LE(offset + 2);
    if (keyBytes === 0 || keyBytes > KEY_BYTES_MAX)
      throw malformed(offset, `invalid key length of ${keyBytes} bytes`);
    const valueAt = offset + HEADER_BYTES + keyBytes;
    const end = valueBytes === DELETED ? valueAt : valueAt + valueBytes;
    if (end > buffer.length) throw malformed(offset, 'truncated entry');
    const key = buffer.toString('latin1', offset + HEADER_BYTES, valueAt);
    visit(key, valueBytes === DELETED ? null : buffer.subarray(valueAt, end));
    offset = end;
  }
}

/** Whether these entries, sorted by key, may include a file chunk. Only the first key is examined. */
export const mayHoldFileChunks = (sorted: Uint8Array): boolean =>
  sorted.length > HEADER_BYTES && (sorted[HEADER_BYTES] as number) <= FILES.charCodeAt(0);

/** Decodes the entries of all chunks and sorts them by key. Each key must occur only once. */
export function sortedRecords(chunks: readonly Uint8Array[]): StoredRecord[] {
  const records: StoredRecord[] = [];
  for (const chunk of chunks) readRecords(chunk, (key, value) => void records.push({ key, value }));
  return records.sort((a, b) => (a.key < b.key ? -1 : 1));
}

const malformed = (offset: number, what: string): KvraftError =>
  new KvraftError('PROTOCOL', `malformed state entries at byte ${offset}: ${what}`);
