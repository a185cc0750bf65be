/**
 * A reference stands in for a value that is stored in a value file. All numbers are little-endian.
 *
 *     0   marker      8 bytes of 0xff
 *     8   file        u32   the number of the value file
 *    12   offset      u32   of the value in that file
 *    16   bytes       u32   the length of the value
 *    20   checksum    u32   CRC-32 of the value
 *    24   head        the first 56 bytes of the value, padded with zeros
 *
 * The head holds a record's header, which is all that is needed to list, replace or remove the record (`stand-in.ts`).
 */
import { crc32 } from 'node:zlib';
import { KvraftError } from '../../common/errors.ts';
import { readUint32, writeUint32 } from './binary.ts';

export interface Reference {
  readonly file: number;
  readonly offset: number;
  readonly bytes: number;
  readonly checksum: number;
}

/** The size of a reference without its head. */
export const LOCATION_BYTES = 24;
export const HEAD_BYTES = 56;
export const REFERENCE_BYTES = LOCATION_BYTES + HEAD_BYTES;
const AT = { file: 8, offset: 12, bytes: 16, checksum: 20 } as const;
const MARKER = 0xffff_ffff;

export const isReference = (stored: Uint8Array): boolean =>
  stored.length === REFERENCE_BYTES && readUint32(stored, 0) === MARKER && readUint32(stored, 4) === MARKER;

export function encodeReference(reference: Reference, value: Uint8Array): Uint8Array {
  const stored = Buffer.allocUnsafe(REFERENCE_BYTES);
  writeUint32(stored, 0, MARKER);
  writeUint32(stored, 4, MARKER);
  writeLocation(stored, 0, reference);
  for (let i = 0; i < HEAD_BYTES; i++)
    stored[LOCATION_BYTES + i] = i < value.length ? (value[i] as number) : 0;
  return stored;
}

/** Writes the fields between the marker and the head, for a reference that starts at `at`. */
export function writeLocation(
  target: Uint8Array,
  at: number,
  { file, offset, bytes, checksum }: Reference,
): void {
  writeUint32(target, at + AT.file, file);
  writeUint32(target, at + AT.offset, offset);
  writeUint32(target, at + AT.bytes, bytes);
  writeUint32(target, at + AT.checksum, checksum);
}

/** Decodes the reference that starts at `at`, ignoring its marker. */
export const decodeReference = (stored: Uint8Array, at = 0): Reference => ({
  file: readUint32(stored, at + AT.file),
  offset: readUint32(stored, at + AT.offset),
  bytes: readUint32(stored, at + AT.bytes),
  checksum: readUint32(stored, at + AT.checksum),
});

const refersTo = ({ bytes, checksum }: Reference, value: Uint8Array): boolean =>
  value.length === bytes && crc32(value) === checksum;

/** Returns `value`, which was read at the reference's location. Throws `STORE_DAMAGED` if it is not the right one. */
export function verified(reference: Reference, value: Uint8Array): Uint8Array {
  if (refersTo(reference, value)) return value;
  const { file, offset, bytes } = reference;
  throw damagedFile(file, `is damaged from byte ${offset} to ${offset + bytes}`);
}

const FILE_PREFIX = 'values-';

export const fileName = (number: number): string => FILE_PREFIX + number.toString(16).padStart(8, '0');

export const isValueFile = (name: string): boolean => name.startsWith(FILE_PREFIX);

export const damagedFile = (number: number, problem: string): KvraftError =>
  new KvraftError(
    'STORE_DAMAGED',
    `value file ${fileName(number)} ${problem}: rebuild this server from the others`,
  );
