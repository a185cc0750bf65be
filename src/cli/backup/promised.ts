import { KvraftError } from '../../base/errors.ts';
import type { CallOutcome } from '../../client/pending-call.ts';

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
