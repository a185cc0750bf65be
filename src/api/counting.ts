import { invalid } from '../common/errors.ts';
import type { IncrementOp } from './ops.ts';

/**
 * Returns the operation that changes a counter by `by`, which may be negative. A missing counter starts at 0
 * and gets this TTL (0 for none). Throws `INVALID_ARGUMENT`.
 */
export function countOp(key: string, by: unknown, ttlMs: number): IncrementOp {
  if (!Number.isSafeInteger(by)) {
    const message = `the counter increment must be an integer of magnitude at most ${Number.MAX_SAFE_INTEGER}, not ${String(by)}`;
    throw invalid(message);
  }
  const change = BigInt(by as number);
  const down = change < 0n;
  const size = down ? -change : change;
  return { op: 'increment', key, by: size, down, initial: down ? 0n : size, ttlMs };
}
