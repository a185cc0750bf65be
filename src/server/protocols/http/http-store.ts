/** Passes the reads and writes of HTTP requests to the service. */
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type {
  KvService,
  PlannedRead,
  ReadOutcome,
  ReadView,
  WriteOp,
  WriteOutcome,
  WriteResult,
  WriteTerms,
  RequestSettings,
} from '../../service/kv-service.ts';
import type { HttpExchange } from './http-exchange.ts';

export interface HttpStore {
  readonly service: KvService;
  readonly clock: Clock;
  readonly settings: RequestSettings;
}

export const deadlineOf = ({ clock, settings }: HttpStore): number =>
  clock.monotonicMs() + settings.requestTimeoutMs;

/** Calls back with a view of the store. The request fails if the read fails, or with the error that `done` throws. */
export function read(
  store: HttpStore,
  exchange: HttpExchange,
  isStale: boolean,
  done: (view: ReadView) => void,
  planned?: PlannedRead,
): void {
  const answer = (outcome: ReadOutcome): void => {
    if (!outcome.ok) exchange.fail(outcome.error);
    // Other requests may have used up the capacity during the read barrier.
    else if (isStale || exchange.hasCapacity()) exchange.orFail(() => done(outcome));
  };
  store.service.read(
    exchange.principal,
    deadlineOf(store),
    answer,
    isStale,
    planned === undefined ? undefined : () => [planned],
  );
}

/** Calls back with one result for each operation. The request fails if the write fails, or if any operation is refused. */
export function write(
  store: HttpStore,
  exchange: HttpExchange,
  ops: readonly WriteOp[],
  done: (results: readonly [WriteResult, ...WriteResult[]]) => void,
  terms?: WriteTerms,
  deadlineMs = deadlineOf(store),
): void {
  const answer = (outcome: WriteOutcome): void => {
    const error = errorOf(outcome);
    if (error !== undefined) exchange.fail(error);
    else if (outcome.ok) done(outcome.results as [WriteResult, ...WriteResult[]]);
  };
  store.service.write(ops, deadlineMs, answer, exchange.principal, terms);
}

/** Why the write failed, or why its first refused operation was refused. Omits the index of the operation, because the client sent no batch. */
export function errorOf(outcome: WriteOutcome): KvraftError | undefined {
  const error = outcome.ok ? outcome.refusals?.values().next().value : outcome.error;
  if (error?.index === undefined) return error;
  return new KvraftError(error.code, error.message, { outcome: error.outcome, retryable: error.retryable });
}
