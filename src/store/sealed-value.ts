import { crc32 } from 'node:zlib';
import { bufferOf } from '../base/buffer-of.ts';
import { copyShared } from '../base/copy-shared.ts';
import { KvraftError } from '../base/errors.ts';
import { halfSipHash } from '../base/key-hash.ts';
import type { StateKey } from './store.ts';

/*
 * A value as it lies in the environment: its bytes, then their CRC-32 (u32, little-endian), begun with a hash of the key. LMDB
 * itself takes whatever it finds on a disk for what it wrote.
 */

const SEAL_BYTES = 4;

const sealOf = (key: StateKey, value: Uint8Array): number => crc32(value, halfSipHash(key, 0, 0) >>> 0);

/** A copy of the value with its seal, in `target` from `at` on where these are given. */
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

/** Bytes of a value with its seal. */
export const sealedBytes = (value: Uint8Array): number => value.length + SEAL_BYTES;

/** A view of the value. Throws `STORE_DAMAGED` where it is not the one that was written under this key. */
export function openValue(key: StateKey, sealed: Uint8Array): Uint8Array {
  const length = sealed.length - SEAL_BYTES;
  if (length >= 0) {
    const value = sealed.subarray(0, length);
    if (sealOf(key, value) === bufferOf(sealed).readUInt32LE(length)) return value;
  }
  const message = `what the state holds under ${JSON.stringify(key)} is damaged: rebuild this server from the others`;
  throw new KvraftError('STORE_DAMAGED', message);
}
