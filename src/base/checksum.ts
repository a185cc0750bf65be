import { crc32 } from 'node:zlib';

/** The CRC-32 polynomial without its leading term, bit-reversed: the highest bit is x^0 and the lowest is x^31. */
const POLYNOMIAL = 0xedb88320 | 0;

/** Multiplies two polynomials modulo the CRC-32 polynomial. Uses signed 32-bit integers, which V8 handles natively. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let left = a, power = b; left !== 0; left <<= 1) {
    if (left < 0) product ^= power;
    power = (power >>> 1) ^ (POLYNOMIAL & -(power & 1));
  }
  return product;
}

/** The factors that shift a checksum past 1, 2, 4, … bytes: x^8, x^16, x^32, … */
const SHIFTS = new Int32Array(31).fill(2 ** 23);
for (let i = 1; i < SHIFTS.length; i++) {
  const half = SHIFTS[i - 1] as number;
  SHIFTS[i] = multiply(half, half);
}

/** Returns the CRC-32 of a concatenation, given the checksums of both parts and the length of the second. */
export function joinedChecksum(first: number, others: number, otherBytes: number): number {
  let shifted = first | 0;
  for (let i = 0, bytes = otherBytes; bytes !== 0; i++, bytes >>>= 1) {
    if (bytes & 1) shifted = multiply(SHIFTS[i] as number, shifted);
  }
  return (shifted ^ others) >>> 0;
}

/** For smaller buffers, a cache lookup costs more than computing the checksum. */
const KEPT_BYTES_MIN = 4_096;
const kept = new WeakMap<Uint8Array, number>();

/**
 * Returns the CRC-32 of an immutable buffer, and caches it for large ones. A large entry is written to the
 * log and sent to each follower, and checksumming it every time would cost a leader as much as applying it.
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

/**
 * Caches the checksum of `end`, which equals a suffix of `whole`. If the checksum of `whole` is cached, only
 * the few bytes before the suffix are read.
 */
export function deriveChecksum(whole: Uint8Array, end: Uint8Array): void {
  const checksum = end.length < KEPT_BYTES_MIN ? undefined : kept.get(whole);
  if (checksum === undefined) return;
  // Joining is an XOR, so the same operation also removes the prefix.
  kept.set(end, joinedChecksum(crc32(whole.subarray(0, whole.length - end.length)), checksum, end.length));
}
