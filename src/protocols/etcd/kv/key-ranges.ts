import { bufferOf } from '../../../base/buffer-of.ts';
import { limits } from '../../../base/limits.ts';
import { oneKey, type KeyRange } from '../../../kv/transactions/transaction.ts';
import { refusal } from '../etcd-error.ts';

interface Bounds {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

/** Converts a key to kvraft's form, one character per byte. */
export const textOf = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');

export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');

/**
 * The range of a request: one key, the keys up to `range_end`, or all keys from `key` on if `range_end` is a zero byte.
 */
export function rangeOf({ key, range_end: end }: Bounds): KeyRange {
  const start = boundOf(key);
  if (end.length === 0) return key.length > limits.keyBytesCeiling ? { start, end: start } : oneKey(start);
  return { start, end: end.length === 1 && end[0] === 0 ? null : boundOf(end) };
}

/** Truncates a bound. No key exceeds the length limit, so the bound's later bytes do not matter. */
function boundOf(bytes: Uint8Array): string {
  if (bytes.length <= limits.keyBytesCeiling) return textOf(bytes);
  return `${textOf(bytes.subarray(0, limits.keyBytesCeiling))}\0`;
}

/** Validates and converts the key of a put. */
export function keyToPut(key: Uint8Array): string {
  if (key.length === 0) throw refusal('emptyKey');
  if (key.length > limits.keyBytesCeiling) throw refusal('requestTooLarge');
  return textOf(key);
}
