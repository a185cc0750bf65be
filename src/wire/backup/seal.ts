import type { Hash } from 'node:crypto';

/**
 * An optional trailer after the last block, which etcd clients expect in every snapshot that they save: zeros
 * up to the next multiple of 512 bytes, then the SHA-256 of everything before it.
 */
const UNIT_BYTES = 512;
const HASH_BYTES = 32;

export const SEAL_BYTES_MAX = UNIT_BYTES - 1 + HASH_BYTES;

/** Returns the seal for a backup of `bytes` bytes, all of which were passed to `hash`. */
export function sealOf(bytes: number, hash: Hash): Buffer {
  const zeros = Buffer.alloc(-bytes & (UNIT_BYTES - 1));
  return Buffer.concat([zeros, hash.update(zeros).digest()]);
}

/** True if `rest` has the form of a seal for a backup of `bytes` bytes. The hash is not verified. */
export function isSeal(rest: Uint8Array, bytes: number): boolean {
  const zeros = -bytes & (UNIT_BYTES - 1);
  return rest.length === zeros + HASH_BYTES && rest.subarray(0, zeros).every((byte) => byte === 0);
}
