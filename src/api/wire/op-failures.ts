import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError, type KvraftErrorOptions } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Op } from '../ops.ts';
import type { OpResult } from '../replies.ts';

/** True if a missing key is a normal result of the operation rather than a failure. */
const mayBeAbsent = (op: Op): boolean => op.op === 'touch' || (op.op === 'delete' && op.version === 0);

const isDone = (op: Op, { status }: OpResult): boolean =>
  status === 'ok' || status === 'deleted' || (status === 'not-found' && mayBeAbsent(op));

/** Returns the error for a failed operation, or null if it succeeded. */
export function failureOf(op: Op, result: OpResult): KvraftError | null {
  return isDone(op, result) ? null : errorOf(op, result);
}

/** Returns the error for the operation that aborted an atomic batch, or null if the batch succeeded. */
export function batchFailureOf(ops: readonly Op[], results: readonly OpResult[]): KvraftError | null {
  for (const [index, op] of ops.entries()) {
    const result = results[index];
    if (result === undefined || result.status === 'not-applied' || isDone(op, result)) continue;
    return errorOf(op, result, index);
  }
  if (!results.some(({ status }) => status === 'not-applied')) return null;
  return new KvraftError('INTERNAL', 'the batch was not applied, and the server gave no reason');
}

export const nearlyFull = (options?: KvraftErrorOptions): KvraftError =>
  new KvraftError(
    'NO_SPACE',
    "the servers' disks are nearly full: remove data or add disk space, unless kvraft status shows an etcd alarm",
    {
      ...options,
      retryable: true,
    },
  );

function errorOf(op: Op, { status, version }: OpResult, index?: number): KvraftError {
  const key = 'key' in op ? `key ${JSON.stringify(decodeUtf8(op.key))}` : op.op;
  const details = {
    ...(version === 0 ? {} : { version }),
    ...(index === undefined ? {} : { index }),
  };
  switch (status) {
    case 'version-mismatch':
      return new KvraftError('VERSION_MISMATCH', `version mismatch: ${key} has version ${version}`, details);
    case 'exists':
      return new KvraftError('EXISTS', `${key} already exists`, details);
    case 'not-found':
      return new KvraftError('NOT_FOUND', `${key} does not exist`, details);
    case 'not-a-number':
      return new KvraftError(
        'NOT_A_NUMBER',
        `the value of ${key} is not an integer from 0 to 2^64 − 1`,
        details,
      );
    case 'wrong-type':
      return new KvraftError('WRONG_TYPE', `${'key' in op ? key : 'the key'} is a Redis collection`, details);
    case 'too-large': {
      const orElse = index === undefined ? '' : ', or the batch appends to too many large values';
      return new KvraftError('TOO_LARGE', `the value of ${key} would be too large${orElse}`, details);
    }
    case 'quota-exceeded':
      return new KvraftError('QUOTA_EXCEEDED', `${key}: the write would exceed a quota`, details);
    case 'no-space':
      return nearlyFull(details);
    case 'reply-too-large':
      return new KvraftError('TOO_LARGE', `the value to return for ${key} is too large`, details);
    case 'lease-not-found':
      return new KvraftError('LEASE_LOST', `${key}: the lease has expired or was revoked`, details);
    case 'too-many-leases':
      return new KvraftError('OVERLOADED', `too many leases: the limit is ${limits.leasesMax}`, {
        retryable: true,
      });
    case 'fenced':
      return new KvraftError('FENCED', `the lock is no longer held: ${key} was not changed`);
    default:
      return new KvraftError('INTERNAL', `${key}: the server refused the operation with ${status}`, details);
  }
}

/** The error for a write whose session knows only that it must not be executed again. */
export const resultsLost = (): KvraftError =>
  new KvraftError(
    'SESSION_EXPIRED',
    'the write may have been executed, but the cluster no longer has its result',
    { outcome: 'unknown' },
  );
