import { KvraftError } from '../base/errors.ts';
import { leavesNothing, readsBack } from '../kv/operations.ts';
import type { Principal } from './access/principal.ts';
import type { WriteOp, WriteOutcome, WriteResult, WriteTerms } from './requests.ts';

/** Writes that somebody waits for together. */
export interface Call {
  /** A call is also a request to the policy. */
  readonly type: 'write';
  readonly ops: readonly WriteOp[];
  /** Of operations before these, which went in earlier batches. */
  readonly results: readonly WriteResult[];
  readonly bytes: number;
  /** Its caller reads keys in the callback: no other operations may stand behind it in its batch. */
  readonly readsBack: boolean;
  /** Nothing at all may stand behind it. */
  readonly endsBatch: boolean;
  readonly deadlineMs: number;
  readonly done: (outcome: WriteOutcome) => void;
  readonly principal: Principal;
  /** The version of users and roles when somebody looked whether he may do it. */
  readonly checkedAt: number;
  /** Since when somebody waits, on the monotonic clock. */
  readonly beganMs: number;
  /** No other call may stand in its batch; absent: others may. */
  readonly terms?: WriteTerms | undefined;
}

/** Who asks, when he did, and when somebody looked whether he may. */
type Asked = Pick<Call, 'principal' | 'checkedAt' | 'beganMs' | 'terms'>;

const NONE: readonly WriteResult[] = [];

export function callOf(
  ops: readonly WriteOp[],
  deadlineMs: number,
  done: (outcome: WriteOutcome) => void,
  { principal, checkedAt, beganMs, terms }: Asked,
  results = NONE,
): Call {
  // Without a spread, which would cost as much as all else here.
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
    call.endsBatch ||= leavesNothing(op);
  }
  return call;
}

const opBytes = (op: WriteOp): number =>
  ('key' in op ? op.key.length : 0) + ('value' in op ? op.value.length : 0);

/** The operations of all calls, in their order. */
export function opsOf(calls: readonly Call[]): readonly WriteOp[] {
  const [first] = calls;
  if (first !== undefined && calls.length === 1) return first.ops;
  const all: WriteOp[] = [];
  for (const { ops } of calls) for (const op of ops) all.push(op);
  return all;
}

/**
 * Answers each call with its share of the results of all. Returns what is left of those of which the last operations were deferred, and
 * are to be sent again.
 */
export function answer(calls: readonly Call[], results: readonly WriteResult[], stampMs: number): Call[] {
  const deferred: Call[] = [];
  let at = 0;
  for (const call of calls) {
    const { ops, results: earlier, deadlineMs, done } = call;
    const own = ops.length === results.length ? results : results.slice(at, at + ops.length);
    at += ops.length;
    if (own.at(-1)?.status === 'deferred') {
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

/** Whatever is said of the operations that are left: if there were others, these were executed. */
export function fail({ results, done, principal }: Call, error: KvraftError): void {
  const { code, message, retryable } = error;
  const unsure = { outcome: 'unknown', retryable, cause: error } as const;
  principal.guard.run(done, {
    ok: false,
    error: results.length === 0 ? error : new KvraftError(code, message, unsure),
  });
}
