/**
 * The encoding of an entry in a change log: type (u8), key length (u16), value length (u32), key, value.
 * Lengths are little-endian, and entries are stored back to back. Each log defines its own types and their
 * meaning.
 */
import { writeText } from '../../base/byte-strings.ts';
import { readUint32, writeUint32 } from './binary.ts';

export const HEADER_BYTES = 7;

/** The number of bytes that `writeEntry` writes. */
export const entryBytes = (key: string, value: Uint8Array | null): number =>
  HEADER_BYTES + key.length + (value === null ? 0 : value.length);

/** Writes an entry at `at`, copying the value, and returns the offset after it. The buffer must be large enough. */
export function writeEntry(
  bytes: Buffer,
  at: number,
  type: number,
  key: string,
  value: Uint8Array | null,
): number {
  const keyAt = at + HEADER_BYTES;
  const valueAt = keyAt + key.length;
  const valueBytes = value === null ? 0 : value.length;
  bytes[at] = type;
  bytes[at + 1] = key.length;
  bytes[at + 2] = key.length >>> 8;
  writeUint32(bytes, at + 3, valueBytes);
  writeText(bytes, keyAt, key);
  if (value !== null) bytes.set(value, valueAt);
  return valueAt + valueBytes;
}

/** Returns the offset at which the key of the entry at `at` ends and its value begins. */
export const keyEnd = (bytes: Uint8Array, at: number): number =>
  at + HEADER_BYTES + ((bytes[at + 1] ?? 0) | ((bytes[at + 2] ?? 0) << 8));

/** Returns the offset after the entry at `at`. */
export const entryEnd = (bytes: Uint8Array, at: number): number =>
  keyEnd(bytes, at) + readUint32(bytes, at + 3);

export const keyAt = (bytes: Buffer, at: number): string =>
  bytes.toString('latin1', at + HEADER_BYTES, keyEnd(bytes, at));
