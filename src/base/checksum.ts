import { crc32 } from 'node:zlib';

/** CRC-32's polynomial without its highest power. The highest bit is x to the 0, the lowest x to the 31. */
const POLYNOMIAL = 0xedb88320 | 0;

/** The product of two polynomials, modulo that of CRC-32. Signed, as V8 computes with such numbers. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let left = a, power = b; left !== 0; left <<= 1) {
    if (left < 0) product ^= power;
    power = (power >>> 1) ^ (POLYNOMIAL & -(power & 1));
  }
  return product;
}

/** What 1, 2, 4 and so on more bytes multiply the checksum of those before them by: x to the 8, 16, 32 and so on. */
const SHIFTS = new Int32Array(31).fill(2 ** 23);
for (let i = 1; i < SHIFTS.length; i++) {
  const half = SHIFTS[i - 1] as number;
  SHIFTS[i] = multiply(half, half);
}

/** The CRC-32 of bytes, given that of the first and that of all others, and how many others there are. */
export function joinedChecksum(first: number, others: number, otherBytes: number): number {
  let shifted = first | 0;
  for (let i = 0, bytes = otherBytes; bytes !== 0; i++, bytes >>>= 1) {
    if (bytes & 1) shifted = multiply(SHIFTS[i] as number, shifted);
  }
  return (shifted ^ others) >>> 0;
}

/** To look for the checksum of fewer bytes costs more than to sum them up. */
const KEPT_BYTES_MIN = 4_096;
const kept = new WeakMap<Uint8Array, number>();

/**
 * The CRC-32 of bytes that nobody changes any more; that of many is kept with them. Long data of an entry stands in the log, and in a
 * message to each follower: to sum it up for each costs a leader as much as to execute it.
 */
export function checksumOf(bytes: Uint8Array): number {
  if (bytes.length < KEPT_BYTES_MIN) return crc32(bytes);
  let checksum = kept.get(bytes);
  if (checksum === undefined) {
    checksum = crc32(bytes);
    kept.set(bytes, checksum);
  }
  return checksum;
}

/** `end` has the same bytes as the last ones of `whole`. If the checksum of these is kept, its own follows from the few bytes before it. */
export function deriveChecksum(whole: Uint8Array, end: Uint8Array): void {
  const checksum = end.length < KEPT_BYTES_MIN ? undefined : kept.get(whole);
  if (checksum === undefined) return;
  // To join is to add, and so is to take away.
  kept.set(end, joinedChecksum(crc32(whole.subarray(0, whole.length - end.length)), checksum, end.length));
}
