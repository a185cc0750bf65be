import { KvraftError } from '../../../../common/errors.ts';
import type {
  AccessRequest,
  PlannedRead,
  ReadOutcome,
  ReadView,
  WriteOp,
  WriteResult,
  WriteTerms,
} from '../../../service/kv-service.ts';
import type { Call } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import type { Draft, Message } from '../wire/message.ts';
import { failureOf } from '../../../../api/wire/op-failures.ts';

/** The part of a call that does not depend on its method. */
export type Asked = Pick<Call<never>, 'principal' | 'deadlineMs' | 'isStep' | 'fail'>;

/** etcd's request timeout. It applies while no leader is known, if the configured timeout is longer. */
const LEADERLESS_TIMEOUT_MS = 7_000;
const LEADER_LOST_TIMEOUT_MS = 1_000;

type Backend = Pick<EtcdBackend, 'service' | 'clock'>;

/**
 * The deadline of a step that needs a leader. gRPC clients keep sending a share of their requests to a server that is
 * cut off, and try another server only after an error.
 */
function deadlineOf({ service: { leader }, clock }: Backend, { deadlineMs }: Asked): number {
  if (leader.isKnown) return deadlineMs;
  return Math.min(
    deadlineMs,
    clock.monotonicMs() + (leader.isLost ? LEADER_LOST_TIMEOUT_MS : LEADERLESS_TIMEOUT_MS),
  );
}

/** Writes one operation on behalf of a call. `done` is called once it was executed here; otherwise the call fails. */
export function write(
  backend: Backend,
  op: WriteOp,
  call: Asked,
  done: (result: WriteResult) => void,
  terms?: WriteTerms,
): void {
  backend.service.write(
    [op],
    deadlineOf(backend, call),
    (outcome) => {
      if (outcome.ok) done(outcome.results[0] as WriteResult);
      // The state machine refuses a write in the same way for both alarms.
      else if (outcome.error.code === 'NO_SPACE' && backend.service.store.alarms.isCorrupt)
        call.fail(refusal('corrupt'));
      else call.fail(outcome.error);
    },
    call.principal,
    terms,
  );
}

/** Calls back with a view of the store. The call fails if the read fails, or with the error that `done` throws. */
export function read(
  backend: Backend,
  call: Asked,
  done: (view: ReadView) => void,
  isStale = false,
  planned?: () => PlannedRead[],
): void {
  const answer = (outcome: ReadOutcome): void =>
    outcome.ok ? attempt(call, () => done(outcome)) : call.fail(outcome.error);
  backend.service.read(call.principal, deadlineOf(backend, call), answer, isStale, planned);
}

/** Calls back if the policy admits the request; otherwise the call fails. */
export function ifAllowed(
  { service }: Pick<EtcdBackend, 'service'>,
  request: AccessRequest,
  call: Asked,
  done: () => void,
): void {
  service.authorize(call.principal, request, call.deadlineMs, (error) =>
    error === null ? attempt(call, done) : call.fail(error),
  );
}

export const ifManager = (
  backend: Pick<EtcdBackend, 'service'>,
  action: string,
  call: Asked,
  done: () => void,
): void => ifAllowed(backend, { type: 'admin', action }, call, done);

/** Fails the call with the `EtcdError` or `KvraftError` that the action throws. */
export function attempt(call: Pick<Asked, 'fail'>, action: () => void): void {
  try {
    action();
  } catch (error) {
    failing(call)(error);
  }
}

/** Returns a function that fails the call with an expected error, and throws any other. */
export const failing =
  (call: Pick<Asked, 'fail'>) =>
  (error: unknown): void => {
    if (!(error instanceof EtcdError || error instanceof KvraftError)) throw error;
    call.fail(error);
  };

/** The error for an operation that ended with a status that its caller does not expect. */
export function failure(op: WriteOp, result: WriteResult): EtcdError | KvraftError {
  if (result.status === 'lease-not-found') return refusal('leaseNotFound');
  return failureOf(op, result) ?? new KvraftError('INTERNAL', `${op.op} ended with ${result.status}`);
}

/** Builds a request from some fields, with defaults for the rest. */
export const filled = <T>({ empty }: Message<T>, said: Partial<T>): T => ({ ...empty, ...said }) as T;

/** Creates an internal call on behalf of another call, which fails if the internal one does. */
export const within = <Response>(
  { clock, settings }: Pick<EtcdBackend, 'clock' | 'settings'>,
  call: Pick<Asked, 'principal' | 'fail' | 'isStep'>,
  done: (response: Draft<Response>) => void,
): Call<Response> => ({
  principal: call.principal,
  deadlineMs: clock.monotonicMs() + settings.requestTimeoutMs,
  isStep: call.isStep ?? false,
  answer: done,
  *answerInSteps(response) {
    yield;
    done(response);
  },
  whenCapacity: (callback) => callback(),
  fail: (error) => call.fail(error),
  onAbandoned: () => undefined,
});
