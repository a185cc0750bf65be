/**
 * A block of a backup: a sequence of entries of the replicated state.
 *
 *     0  key length     u16   at least 2, or 1 for the quota on the empty prefix
 *     2  value length   u32
 *     6  key            as in the storage, starting with its namespace character
 *        value          for a client key, its record (records.ts)
 *
 * Numbers are little-endian.
 */
import { DATABASES_MAX, DEFAULT_DATABASES } from '../../api/collections/commands.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { metadataKey } from '../format/metadata.ts';
import { namespaces } from '../format/namespaces.ts';

const HEADER_BYTES = 6;

/** The entry that lists the Redis databases whose live import has ended. Only backups have it. */
export const SWITCHED_KEY: StateKey = `${namespaces.machine}redisSwitched`;

/** Marks the first of the two bytes of a further database in that entry. A default database takes one byte. */
const FURTHER = 0x80;

export const encodeSwitched = (databases: readonly number[]): Uint8Array =>
  Uint8Array.from(
    databases.flatMap((each) => (each < DEFAULT_DATABASES ? each : [FURTHER | (each >> 8), each & 0xff])),
  );

/** Returns null if the entry is invalid. */
export function decodeSwitched(bytes: Uint8Array): number[] | null {
  const databases: number[] = [];
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at++] as number;
    const isFurther = first >= FURTHER;
    const database = isFurther ? 256 * (first - FURTHER) + (bytes[at++] ?? Infinity) : first;
    if (database >= DATABASES_MAX || isFurther !== database >= DEFAULT_DATABASES) return null;
    databases.push(database);
  }
  return databases;
}

/** The first entry of a backup, if the cluster has reserved more than the default databases. It determines which keys are Redis keys. */
export const RESERVED_KEY: StateKey = metadataKey('reservedDatabases');

/** Returns null if the entry is invalid. */
export function decodeReserved(bytes: Uint8Array): number | null {
  const text = Buffer.from(bytes).toString('latin1');
  return /^[1-9]\d*$/.test(text) && Number(text) > DEFAULT_DATABASES && Number(text) <= DATABASES_MAX
    ? Number(text)
    : null;
}

export type BackupEntry = readonly [key: StateKey, value: Uint8Array];

/** The size of an entry in a block. */
export const entryBytes = ([key, value]: BackupEntry): number => HEADER_BYTES + key.length + value.length;

export function encodeBlock(entries: readonly BackupEntry[]): Buffer {
  const block = Buffer.allocUnsafeSlow(entries.reduce((sum, entry) => sum + entryBytes(entry), 0));
  let at = 0;
  for (const [key, value] of entries) {
    block.writeUInt16LE(key.length, at);
    block.writeUInt32LE(value.length, at + 2);
    at += HEADER_BYTES;
    at += block.write(key, at, 'latin1');
    block.set(value, at);
    at += value.length;
  }
  return block;
}

/** Returns null if the bytes are not a valid block. The values are views of the bytes. */
export function decodeBlock(bytes: Uint8Array): BackupEntry[] | null {
  const block = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const entries: BackupEntry[] = [];
  for (let at = 0; at < block.length;) {
    if (at + HEADER_BYTES > block.length) return null;
    const keyAt = at + HEADER_BYTES;
    const valueAt = keyAt + block.readUInt16LE(at);
    const end = valueAt + block.readUInt32LE(at + 2);
    const key = block.toString('latin1', keyAt, valueAt);
    if ((key.length < 2 && key !== namespaces.quota) || end > block.length) return null;
    entries.push([key, block.subarray(valueAt, end)]);
    at = end;
  }
  return entries;
}
