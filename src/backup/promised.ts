import type { RpcRequest } from '../api/rpc/rpc-requests.ts';
import { KvraftError } from '../common/errors.ts';
import type { Fields } from '../common/fields.ts';
import type { Client } from '../client/index.ts';
import { KvClient } from '../client/kv-client.ts';
import type { CallOutcome } from '../client/pending-call.ts';

const ASK_MS_MAX = 60_000;

/** Wraps a callback-style request in a promise that rejects as soon as the command is interrupted. */
export function promised<T>(
  signal: AbortSignal,
  ask: (done: (outcome: CallOutcome<T>) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const interrupted = (): void => reject(new KvraftError('ABORTED', 'interrupted'));
    if (signal.aborted) return interrupted();
    signal.addEventListener('abort', interrupted, { once: true });
    ask((outcome) => {
      signal.removeEventListener('abort', interrupted);
      if (outcome.ok) resolve(outcome.value);
      else reject(outcome.error);
    });
  });
}

/** Sends a request that is safe to repeat, for which the client has no method. */
export function ask<T>(
  client: Client,
  signal: AbortSignal,
  request: RpcRequest,
  parse: (fields: Fields) => T,
  timeoutMs = ASK_MS_MAX,
): Promise<T> {
  const { core, clock } = KvClient.partsOf(client);
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  return promised(signal, (done) =>
    core.call({ request, parse, deadlineMs, waits: false, only: null }, done),
  );
}
