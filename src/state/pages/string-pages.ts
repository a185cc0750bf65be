/**
 * The stored form of a paged string (docs/adr/0035-redis-collections.md). The value of its record is:
 *
 *      0  checksum  u64   the sum of `checksumOf` its pages, modulo 2^32
 *      8  bytes     u64   the length of the string
 *     16  id        u64   names the pages, as for a collection
 *
 * Page n holds a CRC-32 and the bytes from offset n × `PAGE_BYTES`, without trailing zeros. A page of only zeros is not stored.
 */
import { crc32 } from 'node:zlib';
import { KvraftError } from '../../common/errors.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { readUint32, writeUint32, writeUint53 } from '../format/binary.ts';
import { COLLECTION, collectionField, collectionId, contentBytes } from '../format/records.ts';
import { CRC_BYTES, FIRST_STRING_PAGE, pageKey } from './pages.ts';

export const PAGE_BYTES = 4 * 1024;
const CHECKSUM_AT = 0;

export const stringPageKey = (id: number, index: number): StateKey => pageKey(id, FIRST_STRING_PAGE + index);

export const storedChecksum = (record: Uint8Array): number => collectionField(record, CHECKSUM_AT);

export const checksumOf = (index: number, page: Uint8Array | undefined): number =>
  page === undefined ? 0 : Math.imul(readUint32(page, 0), 2 * index + 1);

export const contentsOfPage = (page: Uint8Array): Uint8Array => page.subarray(CRC_BYTES);

/** Returns undefined if all bytes are zero. */
export function encodeStringPage(contents: Uint8Array): Uint8Array | undefined {
  let length = contents.length;
  while (length > 0 && contents[length - 1] === 0) length--;
  if (length === 0) return undefined;
  const page = Buffer.allocUnsafe(CRC_BYTES + length);
  page.set(contents.subarray(0, length), CRC_BYTES);
  writeUint32(page, 0, crc32(contentsOfPage(page)));
  return page;
}

export function encodeStringValue(checksum: number, length: number, id: number): Uint8Array {
  const value = new Uint8Array(COLLECTION.headerBytes);
  writeUint53(value, CHECKSUM_AT, checksum);
  writeUint53(value, COLLECTION.bytes, length);
  writeUint53(value, COLLECTION.id, id);
  return value;
}

/** Reads the whole string of a record. Throws `STORE_DAMAGED` if the pages are not those that the record was written with. */
export function joinPages(record: Uint8Array, read: (key: StateKey) => Uint8Array | undefined): Buffer {
  const id = collectionId(record);
  const value = Buffer.alloc(contentBytes(record));
  let checksum = 0;
  for (let index = 0, at = 0; at < value.length; index++, at += PAGE_BYTES) {
    const page = read(stringPageKey(id, index));
    checksum = (checksum + checksumOf(index, page)) >>> 0;
    if (page !== undefined) value.set(contentsOfPage(page).subarray(0, value.length - at), at);
  }
  if (checksum === storedChecksum(record)) return value;
  const message = `a stored page of string ${id} is missing or damaged: rebuild this server from the others`;
  throw new KvraftError('STORE_DAMAGED', message);
}
