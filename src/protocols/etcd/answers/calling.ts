import { KvraftError } from '../../../base/errors.ts';
import type { Caller } from '../../../service/access/caller.ts';
import type { Principal } from '../../../service/access/principal.ts';
import type { WriteOp, WriteResult } from '../../../service/kv-service.ts';
import type { Call } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { EtcdError } from '../etcd-error.ts';
import type { Draft, Message } from '../wire/message.ts';

/** What every call has, whatever it asks for. */
export interface Asked {
  readonly principal: Principal;
  readonly deadlineMs: number;
  fail(error: EtcdError | KvraftError): void;
}

/** Writes one operation on behalf of a call. `done` is called once it was executed here; otherwise the call fails. */
export function write(
  { service }: Pick<EtcdBackend, 'service'>,
  op: WriteOp,
  call: Pick<Asked, 'deadlineMs' | 'fail'> & { readonly principal: Caller },
  done: (result: WriteResult) => void,
): void {
  service.write(
    [op],
    call.deadlineMs,
    (outcome) => {
      if (!outcome.ok) return call.fail(outcome.error);
      const refusal = outcome.refusals?.get(0);
      if (refusal === undefined) done(outcome.results[0] as WriteResult);
      else call.fail(refusal);
    },
    call.principal,
  );
}

/**
 * Calls back when the local state has all that was acknowledged before, at the cluster's time in milliseconds, if `refusal` finds nothing
 * against it then; otherwise the call fails.
 */
export function read(
  { service }: Pick<EtcdBackend, 'service'>,
  call: Asked,
  refusal: () => KvraftError | null,
  done: (stampMs: number) => void,
): void {
  service.readBarrier(call.deadlineMs, (outcome) => {
    const error = outcome.ok ? refusal() : outcome.error;
    if (error !== null) call.fail(error);
    else if (outcome.ok) done(outcome.stampMs);
  });
}

/** Calls back if whoever asks may manage everything; otherwise the call fails, and so it does where that cannot be found out. */
export function ifManager(
  backend: Pick<EtcdBackend, 'service'>,
  action: string,
  call: Asked,
  done: () => void,
): void {
  const refusal = (): KvraftError | null => call.principal.refusal('manage', '');
  const decide = (reason: KvraftError | null): void => {
    call.principal.auditor?.sawManager(action, reason);
    if (reason === null) done();
    else call.fail(reason);
  };
  if (refusal() === null) return decide(null);
  backend.service.readBarrier(call.deadlineMs, (outcome) => decide(outcome.ok ? refusal() : outcome.error));
}

/** A request of which only so much is said. */
export const filled = <T>({ empty }: Message<T>, said: Partial<T>): T => ({ ...empty, ...said }) as T;

/** A call of the server's own on behalf of another one, which fails with it. */
export const within = <Response>(
  { clock, requestTimeoutMs }: Pick<EtcdBackend, 'clock' | 'requestTimeoutMs'>,
  call: Pick<Asked, 'principal' | 'fail'>,
  done: (response: Draft<Response>) => void,
): Call<Response> => ({
  principal: call.principal,
  deadlineMs: clock.monotonicMs() + requestTimeoutMs,
  answer: done,
  whenCapacity: (callback) => callback(),
  produce(make) {
    let response: Draft<Response>;
    try {
      response = make();
    } catch (error) {
      if (error instanceof EtcdError || error instanceof KvraftError) return call.fail(error);
      throw error;
    }
    done(response);
  },
  fail: (error) => call.fail(error),
  onAbandoned: () => undefined,
});
