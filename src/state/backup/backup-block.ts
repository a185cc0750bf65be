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
import type { StateKey } from '../../replication/store/store.ts';
import { namespaces } from '../format/namespaces.ts';

const HEADER_BYTES = 6;

/** The entry that lists the Redis databases whose live import has ended, one byte each. Only backups have it. */
export const SWITCHED_KEY: StateKey = `${namespaces.machine}redisSwitched`;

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
