/**
 * Before release 5, a session recorded replies of any size. Release 4 stores a large one in parts, because a snapshot frame cannot
 * hold it whole. The key of each part after the first ends with the part's number.
 */
import { supports } from '../../common/releases.ts';
import type { StateKey } from '../../replication/store/store.ts';
import { sortableNumber } from '../format/binary.ts';

export const REPLY_PART_BYTES = 1024 * 1024;

export const partKey = (replyKey: StateKey, part: number): StateKey =>
  part === 0 ? replyKey : replyKey + sortableNumber(part);

/** Splits an encoded reply into the entries that this release stores. */
export function partsOf(bytes: Uint8Array, release: number): Uint8Array[] {
  if (supports(release, 'boundedReplies') || !supports(release, 'splitReplies')) return [bytes];
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += REPLY_PART_BYTES)
    parts.push(bytes.subarray(at, at + REPLY_PART_BYTES));
  return parts;
}

/** Yields the entries, and joins each one whose key has `replyKeyLength` with its consecutive parts. */
export function* joinParts(
  entries: Iterable<readonly [StateKey, Uint8Array]>,
  replyKeyLength: number,
): Generator<[key: StateKey, bytes: Uint8Array, partCount: number], void> {
  let first: StateKey = '';
  let parts: Uint8Array[] = [];
  const joined = (): Uint8Array => (parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts));
  for (const [key, bytes] of entries) {
    if (first.length === replyKeyLength && key === partKey(first, parts.length)) parts.push(bytes);
    else {
      if (parts.length > 0) yield [first, joined(), parts.length];
      first = key;
      parts = [bytes];
    }
  }
  if (parts.length > 0) yield [first, joined(), parts.length];
}
