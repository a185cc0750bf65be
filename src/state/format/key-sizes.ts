import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { isKeyOp, type Op } from '../../api/ops.ts';
import { touchedBy, type TransactionRequest } from '../../api/transaction.ts';

/** Returns null if a key of this size can be stored. */
export function keyTooLong(bytes: number): KvraftError | null {
  const ceiling = limits.keyBytesCeiling;
  if (bytes <= ceiling) return null;
  return new KvraftError('TOO_LARGE', `a key of ${bytes} bytes exceeds the limit of ${ceiling}`);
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
