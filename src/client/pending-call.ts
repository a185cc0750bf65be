import { KvraftError } from '../common/errors.ts';

/** The result or error of a call. */
export type CallOutcome<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly error: KvraftError };

/** The errors after which no server will ever serve this client. */
export type FinalCode = 'WRONG_CLUSTER' | 'UNSUPPORTED_VERSION' | 'UNAUTHENTICATED';

/** The reasons for ending a call before it has a response. */
export type EndCode = 'ABORTED' | 'TIMEOUT' | 'CLOSED' | FinalCode;

/** A call that is waiting for a response. Its callback is called exactly once. */
export interface PendingCall {
  /** The deadline on the monotonic clock, or Infinity for none. */
  readonly deadlineMs: number;
  /** Ends the call without a response, because it was aborted or timed out, or the client was closed. */
  end(code: EndCode, cause?: unknown): void;
}

/**
 * Builds the error for a call that ends without a response. `unknown` is true if a write was sent and may be applied.
 */
export function endError(code: EndCode, unknown: boolean, cause: unknown): KvraftError {
  const happened = unknown ? 'the write may or may not be applied' : 'nothing was changed';
  const what = {
    ABORTED: 'the call was aborted',
    TIMEOUT: 'the call timed out',
    CLOSED: 'the client was closed',
    WRONG_CLUSTER: 'the cluster has been replaced, for example by a restore, so create a new client',
    UNSUPPORTED_VERSION: 'the versions of the servers and of this client are incompatible',
    UNAUTHENTICATED: 'the servers rejected the credentials',
  };
  const why = cause instanceof KvraftError ? ` (${cause.message})` : '';
  const message = `${what[code]}: ${happened}${why}`;
  const outcome = unknown ? 'unknown' : 'not-applied';
  return new KvraftError(code, message, { outcome, retryable: code === 'TIMEOUT', cause });
}
