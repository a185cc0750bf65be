import { KvraftError } from '../../../common/errors.ts';
import { encodeAccessChange, isRoleChange } from '../../../api/access-change.ts';
import { leavesNothing, readsBack } from '../../../api/operations.ts';
import { requestBytes } from '../../../api/redis/request.ts';
import type { KeyRange, TransactionRequest } from '../../../api/transaction.ts';
import { nearlyFull } from '../../../api/wire/op-failures.ts';
import type { Principal } from '../access/principal.ts';
import type { WriteOp, WriteOutcome, WriteResult, WriteTerms } from '../requests.ts';

/** A group of write operations with one callback. */
export interface Call {
  /** Lets the call be passed to the access policy as a request. */
  readonly type: 'write';
  readonly ops: readonly WriteOp[];
  /** The results of this call's operations that already executed in earlier batches. */
  readonly results: readonly WriteResult[];
  readonly bytes: number;
  /** True if the caller reads keys in the callback, so no other kind of operation can follow in the batch. */
  readonly readsBack: boolean;
  /** True if no call can follow this one in its batch. */
  readonly endsBatch: boolean;
  readonly deadlineMs: number;
  readonly done: (outcome: WriteOutcome) => void;
  readonly principal: Principal;
  /** The version of the users and roles at which the call was authorized. */
  readonly checkedAt: number;
  /** When the call started, on the monotonic clock. */
  readonly beganMs: number;
  /** The atomicity and fencing conditions, if any. A call that has them forms its own batch. */
  readonly terms?: WriteTerms | undefined;
}

/** The origin of a call: its principal, start time and authorization. */
type Asked = Pick<Call, 'principal' | 'checkedAt' | 'beganMs' | 'terms'>;

const NONE: readonly WriteResult[] = [];

export function callOf(
  ops: readonly WriteOp[],
  deadlineMs: number,
  done: (outcome: WriteOutcome) => void,
  { principal, checkedAt, beganMs, terms }: Asked,
  results = NONE,
): Call {
  // Avoid a spread, which would cost as much as the rest of this function.
  const call = {
    type: 'write' as const,
    ops,
    results,
    bytes: 0,
    readsBack: false,
    endsBatch: false,
    deadlineMs,
    done,
    principal,
    checkedAt,
    beganMs,
    terms,
  };
  for (const op of ops) {
    call.bytes += opBytes(op);
    call.readsBack ||= readsBack(op);
    // The policy must check a later change of roles against the result of this one.
    call.endsBatch ||= leavesNothing(op) || (op.op === 'access' && isRoleChange(op.change));
  }
  return call;
}

/** The approximate size of an operation in the log. */
export function opBytes(op: WriteOp): number {
  if ('key' in op) return op.key.length + ('value' in op ? op.value.length : 0);
  if (op.op === 'redis' && op.request !== null) return requestBytes(op.request);
  if (op.op === 'transaction' && op.transaction !== null) return transactionBytes(op.transaction);
  return op.op === 'access' && op.change !== null ? encodeAccessChange(op.change).length : 0;
}

/** The approximate size of a condition or step, apart from its keys and values. */
const STEP_BYTES = 16;

function transactionBytes({ conditions, ifHeld, otherwise }: TransactionRequest): number {
  let bytes = STEP_BYTES * (conditions.length + ifHeld.length + otherwise.length);
  for (const { range, operand } of conditions)
    bytes += rangeBytes(range) + (typeof operand === 'object' ? operand.length : 0);
  for (const step of [...ifHeld, ...otherwise]) {
    if (step.step === 'put') bytes += step.key.length + (step.value?.length ?? 0);
    else if (step.step === 'transaction') bytes += transactionBytes(step.transaction);
    else bytes += rangeBytes(step.step === 'get' ? step.selection.range : step.range);
  }
  return bytes;
}

const rangeBytes = ({ start, end }: KeyRange): number => start.length + (end?.length ?? 0);

/** The operations of all calls, in order. */
export function opsOf(calls: readonly Call[]): readonly WriteOp[] {
  const [first] = calls;
  if (first !== undefined && calls.length === 1) return first.ops;
  const all: WriteOp[] = [];
  for (const { ops } of calls) for (const op of ops) all.push(op);
  return all;
}

/**
 * Gives each call its share of the results. Returns the remainders of the calls whose last operations were
 * deferred and must be sent again.
 */
export function answer(calls: readonly Call[], results: readonly WriteResult[], stampMs: number): Call[] {
  const deferred: Call[] = [];
  let at = 0;
  for (const call of calls) {
    const { ops, results: earlier, deadlineMs, done } = call;
    const own = ops.length === results.length ? results : results.slice(at, at + ops.length);
    at += ops.length;
    // A Redis connection resubmits the rest of its pipeline itself, so that large replies do not pile up here.
    const isPartial = ops[0]?.op === 'redis' && own[0]?.status !== 'deferred';
    if (own.at(-1)?.status === 'deferred' && !isPartial) {
      const executed = own.findIndex(({ status }) => status === 'deferred');
      const known = [...earlier, ...own.slice(0, executed)];
      deferred.push(callOf(ops.slice(executed), deadlineMs, done, call, known));
    } else {
      call.principal.guard.run(done, {
        ok: true,
        results: earlier.length === 0 ? own : [...earlier, ...own],
        stampMs,
      });
    }
  }
  return deferred;
}

const lacksSpace = ({ status }: WriteResult): boolean => status === 'no-space';

/** Reports a nearly full disk as an error, like a full one. With `isWhole`, the operations can only fail together. */
export function withSpaceErrors(outcome: WriteOutcome, isWhole: boolean): WriteOutcome {
  if (!outcome.ok || !outcome.results.some(lacksSpace)) return outcome;
  const error = nearlyFull();
  if (isWhole) return { ok: false, error };
  const refusals = new Map(outcome.refusals);
  for (const [at, result] of outcome.results.entries()) if (lacksSpace(result)) refusals.set(at, error);
  return { ...outcome, refusals };
}

/** Fails a call. If some of its operations have already executed, the outcome is reported as unknown. */
export function fail({ results, done, principal }: Call, error: KvraftError): void {
  const { code, message, retryable } = error;
  const unsure = { outcome: 'unknown', retryable, cause: error } as const;
  principal.guard.run(done, {
    ok: false,
    error: results.length === 0 ? error : new KvraftError(code, message, unsure),
  });
}
