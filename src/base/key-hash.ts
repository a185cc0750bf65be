import { randomFillSync } from 'node:crypto';
import { bytesOfKey, WORD_BYTES } from './key-bytes.ts';

/** A per-process hash key, so that clients cannot choose keys that all collide in a hash table. */
const SECRET = randomFillSync(new Int32Array(2));
const K0 = SECRET[0] ?? 0;
const K1 = SECRET[1] ?? 0;

/** Exported for code that stores hashes beyond the lifetime of this process. */
export const hashSecret = [K0, K1] as const;

/** Hashes a key with the per-process secret. Returns a signed 32-bit integer. */
export function hashKey(key: string): number {
  return (bytesOfKey(key).hash ??= halfSipHash(key, K0, K1));
}

/** HalfSipHash-1-3 (J.-P. Aumasson, D. J. Bernstein, "SipHash: a fast short-input PRF", 2012) of a key's bytes. */
export function halfSipHash(key: string, k0: number, k1: number): number {
  const { length } = key;
  const { view } = bytesOfKey(key);
  let v0 = k0;
  let v1 = k1;
  let v2 = 0x6c796765 ^ k0;
  let v3 = 0x74656462 ^ k1;
  let at = 0;
  for (let rounds = (length >> 2) + 4; rounds > 0; rounds--) {
    // One round per four-byte word, one for the remaining bytes and the length, then three finalization rounds.
    let word = rounds > 3 ? view.getInt32(at, true) : 0;
    if (rounds === 4) word |= length << 24;
    at += WORD_BYTES;
    v3 ^= word;
    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v0 = (v0 << 16) | (v0 >>> 16);
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);
    v0 ^= word;
    if (rounds === 4) v2 ^= 0xff;
  }
  return v1 ^ v3;
}
