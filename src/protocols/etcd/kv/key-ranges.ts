import { bufferOf } from '../../../base/buffer-of.ts';
import { limits } from '../../../base/limits.ts';
import { oneKey, type KeyRange } from '../../../kv/transactions/transaction.ts';
import { refusal } from '../etcd-error.ts';

interface Bounds {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

/** Keys as kvraft has them: a character for each byte. */
export const textOf = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');

export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');

/** The keys that a request is about: one, those up to another, or, where that is a zero, all from there on. */
export function rangeOf({ key, range_end: end }: Bounds): KeyRange {
  const start = boundOf(key);
  if (end.length === 0) return key.length > limits.keyBytesCeiling ? { start, end: start } : oneKey(start);
  return { start, end: end.length === 1 && end[0] === 0 ? null : boundOf(end) };
}

/** No key is longer than the limit, so behind that it does not matter how a bound goes on. */
function boundOf(bytes: Uint8Array): string {
  if (bytes.length <= limits.keyBytesCeiling) return textOf(bytes);
  return `${textOf(bytes.subarray(0, limits.keyBytesCeiling))}\0`;
}

/** The key that is to get a value. */
export function keyToPut(key: Uint8Array): string {
  if (key.length === 0) throw refusal('emptyKey');
  if (key.length > limits.keyBytesCeiling) throw refusal('requestTooLarge');
  return textOf(key);
}
