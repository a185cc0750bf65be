import { textOf } from '../../../../base/byte-strings.ts';
import { limits } from '../../../../common/limits.ts';
import { keyTooLong } from '../../../../state/format/key-sizes.ts';
import { oneKey, type KeyRange } from '../../../../api/transaction.ts';
import { EtcdError, refusal } from '../etcd-error.ts';

interface Bounds {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

/** The range of a request: one key, the keys up to `range_end`, or all keys from `key` on if `range_end` is a zero byte. */
export function rangeOf({ key, range_end: end }: Bounds): KeyRange {
  const start = boundOf(key);
  if (end.length === 0) return key.length > limits.keyBytesCeiling ? { start, end: start } : oneKey(start);
  return { start, end: end.length === 1 && end[0] === 0 ? null : boundOf(end) };
}

/** Truncates a bound. No key exceeds the length limit, so the bound's later bytes do not matter. */
const boundOf = (bytes: Uint8Array): string =>
  bytes.length <= limits.keyBytesCeiling
    ? textOf(bytes)
    : `${textOf(bytes.subarray(0, limits.keyBytesCeiling))}\0`;

/** Validates and converts the key of a put. */
export function keyToPut(key: Uint8Array): string {
  if (key.length === 0) throw refusal('emptyKey');
  const tooLong = keyTooLong(key.length);
  if (tooLong !== null)
    throw new EtcdError('invalidArgument', `kvraft: key is too large: ${tooLong.message}`);
  return textOf(key);
}
