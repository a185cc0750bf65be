import { crc32 } from 'node:zlib';
import { bufferOf } from '../../base/buffer-of.ts';
import { copyShared } from '../../base/copy-shared.ts';
import { KvraftError } from '../../common/errors.ts';
import { halfSipHash } from '../../base/key-hash.ts';
import type { StateKey } from './store.ts';

/*
 * A value is stored in LMDB as its bytes followed by a seal: their CRC-32 (u32, little-endian), seeded with a
 * hash of the key. LMDB itself does not detect corruption.
 */

const SEAL_BYTES = 4;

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
export function openValue(key: StateKey, sealed: Uint8Array): Uint8Array {
  return openWith(key, sealed, viewOf);
}

/** Like `openValue`, but returns a copy, for a `sealed` buffer that is about to be reused. */
export function openCopy(key: StateKey, sealed: Uint8Array): Uint8Array {
  return openWith(key, sealed, copyOf);
}

const viewOf = (bytes: Uint8Array, length: number): Uint8Array => bytes.subarray(0, length);

/** Small copies come from Node's buffer pool, which is several times cheaper than memory of their own. */
function copyOf(bytes: Uint8Array, length: number): Uint8Array {
  const copy = Buffer.allocUnsafe(length);
  bufferOf(bytes).copy(copy, 0, 0, length);
  return copy;
}

function openWith(key: StateKey, sealed: Uint8Array, take: typeof viewOf): Uint8Array {
  const length = sealed.length - SEAL_BYTES;
  if (length >= 0) {
    const value = take(sealed, length);
    if (sealOf(key, value) === bufferOf(sealed).readUInt32LE(length)) return value;
  }
  const message = `the stored value of ${JSON.stringify(key)} is damaged: rebuild this server from the others`;
  throw new KvraftError('STORE_DAMAGED', message);
}
