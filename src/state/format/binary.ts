/** Fixed-width numbers: little-endian in values, and big-endian in keys so that they sort numerically. */

const WORD = 2 ** 32;

export function writeUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** A missing byte reads as 0: callers check lengths first. */
export function readUint32(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
  const high = (bytes[at + 2] ?? 0) | ((bytes[at + 3] ?? 0) << 8);
  return (low | (high << 16)) >>> 0;
}

/** Writes an integer from 0 to 2^53 − 1 into 8 bytes. */
export function writeUint53(bytes: Uint8Array, at: number, value: number): void {
  writeUint32(bytes, at, value >>> 0);
  writeUint32(bytes, at + 4, Math.floor(value / WORD));
}

export const readUint53 = (bytes: Uint8Array, at: number): number =>
  fromWords(readUint32(bytes, at), readUint32(bytes, at + 4));

/** A product with `WORD` is a float even if it is 0, and V8 would allocate it in every object that holds the number. */
export const fromWords = (low: number, high: number): number => (high === 0 ? low : low + high * WORD);

/** Writes an integer from 0 to 2^64 − 1 into 8 bytes. */
export function writeUint64(bytes: Uint8Array, at: number, value: bigint): void {
  writeUint32(bytes, at, Number(value & 0xffff_ffffn));
  writeUint32(bytes, at + 4, Number(value >> 32n));
}

export const readUint64 = (bytes: Uint8Array, at: number): bigint =>
  BigInt(readUint32(bytes, at)) + (BigInt(readUint32(bytes, at + 4)) << 32n);

/** Encodes a number for use in a key, as eight characters that sort numerically. */
export function sortableNumber(value: number): string {
  const low = value >>> 0;
  const high = Math.floor(value / WORD);
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  );
}

/** Decodes the number that `sortableNumber` wrote at offset `at` of a key. */
export function parseSortableNumber(key: string, at: number): number {
  let value = 0;
  for (let i = at; i < at + 8; i++) value = value * 256 + key.charCodeAt(i);
  return value;
}
