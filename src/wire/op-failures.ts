import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import { tooNew } from '../kv/operations.ts';
import type { Op } from '../kv/ops.ts';
import type { OpResult } from '../kv/replies.ts';

/** Whether it is an answer, and no failure, that the key is not there. */
const mayBeAbsent = (op: Op): boolean => op.op === 'touch' || (op.op === 'delete' && op.version === 0);

const isDone = (op: Op, { status }: OpResult): boolean =>
  status === 'ok' || status === 'deleted' || (status === 'not-found' && mayBeAbsent(op));

/** Why an operation was not done, or null if it was. */
export function failureOf(op: Op, result: OpResult): KvraftError | null {
  return isDone(op, result) ? null : errorOf(op, result);
}

/** The first operation of an atomic batch that kept it from being done, or null if it was done. */
export function batchFailureOf(ops: readonly Op[], results: readonly OpResult[]): KvraftError | null {
  for (const [index, op] of ops.entries()) {
    const result = results[index];
    if (result === undefined || result.status === 'not-applied' || isDone(op, result)) continue;
    return errorOf(op, result, index);
  }
  if (!results.some(({ status }) => status === 'not-applied')) return null;
  return new KvraftError('INTERNAL', 'the servers did nothing and did not say why');
}

/** Why a server would not take the operations. One of the first release does not say that it is too old for them. */
export const refusalOf = (ops: readonly Op[], error: KvraftError): KvraftError =>
  (error.code === 'INVALID_ARGUMENT' ? tooNew(ops, 1) : null) ?? error;

/** Keys are bytes, one per character. */
const textOf = (key: string): string => Buffer.from(key, 'latin1').toString('utf8');

function errorOf(op: Op, { status, version }: OpResult, index?: number): KvraftError {
  const key = 'key' in op ? `key ${JSON.stringify(textOf(op.key))}` : op.op;
  const details = {
    ...(version === 0 ? {} : { version }),
    ...(index === undefined ? {} : { index }),
  };
  switch (status) {
    case 'version-mismatch':
      return new KvraftError('VERSION_MISMATCH', `${key} has another version: ${version}`, details);
    case 'exists':
      return new KvraftError('EXISTS', `${key} is there already`, details);
    case 'not-found':
      return new KvraftError('NOT_FOUND', `${key} is not there`, details);
    case 'not-a-number':
      return new KvraftError('NOT_A_NUMBER', `${key} holds no whole number from 0 to 2^64 − 1`, details);
    case 'too-large': {
      const orElse = index === undefined ? '' : ', or the batch appends to too many long values';
      return new KvraftError('TOO_LARGE', `the value of ${key} would be too large${orElse}`, details);
    }
    case 'quota-exceeded':
      return new KvraftError('QUOTA_EXCEEDED', `${key}: a quota leaves no more room there`, details);
    case 'reply-too-large':
      return new KvraftError('TOO_LARGE', `what is to be read back of ${key} takes too much`, details);
    case 'lease-not-found':
      return new KvraftError('LEASE_LOST', `${key}: the lease has ended`, details);
    case 'too-many-leases':
      return new KvraftError('OVERLOADED', `too many leases: the limit is ${limits.leasesMax}`, {
        retryable: true,
      });
    case 'fenced':
      return new KvraftError('FENCED', `the lock is not held any more: ${key} was left as it is`);
    default:
      return new KvraftError('INTERNAL', `${key}: the servers refused with ${status}`, details);
  }
}
