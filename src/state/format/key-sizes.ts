/** The key size limit, which depends on the cluster version. The decoders accept the limit of the newest release. */
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { releaseOf, supports, versionFor } from '../../common/releases.ts';
import { isKeyOp, type Op } from '../../api/ops.ts';
import { touchedBy, type TransactionRequest } from '../../api/transaction.ts';

export function keyBytesCeilingAt(release: number): number {
  if (supports(release, 'longKeys')) return limits.keyBytesCeiling;
  return supports(release, 'largeKeys') ? limits.keyBytesCeilingOfRelease3 : limits.keyBytesCeilingOfRelease2;
}

/** The limit for a Redis channel name. The channel of a keyspace notification contains the key. */
export const channelBytesMaxAt = (release: number): number =>
  supports(release, 'longKeys') ? limits.redisChannelBytesMax : limits.redisChannelBytesMaxOfRelease3;

/** Returns null if a key of this size can be stored at this cluster version. */
export function keyTooLong(bytes: number, release: number): KvraftError | null {
  const ceiling = keyBytesCeilingAt(release);
  if (bytes <= ceiling) return null;
  const advice =
    bytes > limits.keyBytesCeiling
      ? ''
      : `: for up to ${limits.keyBytesCeiling}, upgrade every server to kvraft ${versionFor(releaseOf('longKeys'))} or newer and run kvraft upgrade --finish`;
  return new KvraftError('TOO_LARGE', `a key of ${bytes} bytes exceeds the limit of ${ceiling}${advice}`);
}

/** The size of the longest key that an operation names. */
export function longestKeyOf(op: Op): number {
  if (isKeyOp(op)) return op.key.length;
  return op.op === 'transaction' && op.transaction !== null ? longestKeyIn(op.transaction) : 0;
}

function longestKeyIn(transaction: TransactionRequest): number {
  let longest = 0;
  // The bound of a range may be one byte longer than any key.
  for (const { range } of touchedBy(transaction))
    longest = Math.max(longest, range.start.length - 1, (range.end?.length ?? 0) - 1);
  return longest;
}
