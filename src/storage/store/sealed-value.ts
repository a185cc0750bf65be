import { crc32 } from 'node:zlib';
import { copyShared } from '../../base/copy-shared.ts';
import { KvraftError } from '../../common/errors.ts';
import { halfSipHash } from '../../base/key-hash.ts';
import type { StateKey } from './store.ts';

/*
 * A value is stored in LMDB as its bytes followed by a seal: their CRC-32 (u32, little-endian), seeded with a
 * hash of the key. LMDB itself does not detect corruption.
 */

export const SEAL_BYTES = 4;

const sealOf = (key: StateKey, value: Uint8Array): number => crc32(value, halfSipHash(key, 0, 0) >>> 0);

/** Returns a copy of the value with its seal, written to `target` at offset `at` if these are given. */
export function sealValue(
  key: StateKey,
  value: Uint8Array,
  target = Buffer.allocUnsafe(sealedBytes(value)),
  at = 0,
): Buffer {
  const end = at + value.length;
  copyShared(value, target, at);
  target.writeUInt32LE(sealOf(key, value), end);
  return target.subarray(at, end + SEAL_BYTES);
}

/** The size of a value including its seal. */
export const sealedBytes = (value: Uint8Array): number => value.length + SEAL_BYTES;

/** Returns a view of the value. Throws `STORE_DAMAGED` if it is not the value that was written under this key. */
export function openValue(key: StateKey, sealed: Buffer): Uint8Array {
  const length = sealed.length - SEAL_BYTES;
  if (length < 0) throw damaged(key);
  return verifySeal(key, sealed.subarray(0, length), sealed.readUInt32LE(length));
}

/** Like `openValue`, for a value that has been separated from its seal. */
export function verifySeal(key: StateKey, value: Uint8Array, seal: number): Uint8Array {
  if (sealOf(key, value) !== seal) throw damaged(key);
  return value;
}

function damaged(key: StateKey): KvraftError {
  const message = `the stored value of ${JSON.stringify(key)} is damaged: rebuild this server from the others`;
  return new KvraftError('STORE_DAMAGED', message);
}
