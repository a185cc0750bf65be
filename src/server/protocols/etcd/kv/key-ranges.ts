import { textOf } from '../../../../base/byte-strings.ts';
import { RELEASE } from '../../../../common/releases.ts';
import { keyBytesCeilingAt, keyTooLong } from '../../../../state/format/key-sizes.ts';
import { oneKey, type KeyRange } from '../../../../api/transaction.ts';
import { EtcdError, refusal } from '../etcd-error.ts';

interface Bounds {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

/**
 * The range of a request: one key, the keys up to `range_end`, or all keys from `key` on if `range_end` is a zero byte. A range
 * that goes into the log needs the cluster version.
 */
export function rangeOf({ key, range_end: end }: Bounds, release = RELEASE): KeyRange {
  const ceiling = keyBytesCeilingAt(release);
  const start = boundOf(key, ceiling);
  if (end.length === 0) return key.length > ceiling ? { start, end: start } : oneKey(start);
  return { start, end: end.length === 1 && end[0] === 0 ? null : boundOf(end, ceiling) };
}

/** Truncates a bound. No key exceeds the length limit, so the bound's later bytes do not matter. */
const boundOf = (bytes: Uint8Array, ceiling: number): string =>
  bytes.length <= ceiling ? textOf(bytes) : `${textOf(bytes.subarray(0, ceiling))}\0`;

/** Validates and converts the key of a put. */
export function keyToPut(key: Uint8Array, release: number): string {
  if (key.length === 0) throw refusal('emptyKey');
  const tooLong = keyTooLong(key.length, release);
  if (tooLong !== null)
    throw new EtcdError('invalidArgument', `kvraft: key is too large: ${tooLong.message}`);
  return textOf(key);
}
