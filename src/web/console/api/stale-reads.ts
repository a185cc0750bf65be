import { effect } from '@preact/signals';
import { isLeaderless } from './cluster.ts';
import { ApiError } from './request.ts';

/** The query field that asks for the server's local state. */
export const STALE = 'consistency=stale';

/**
 * Performs a linearizable read. Falls back to a stale read if there is no leader, or if the leader is lost
 * during the request.
 */
export async function freshOrStale<T>(
  signal: AbortSignal,
  read: (signal: AbortSignal, isStale: boolean) => Promise<T>,
): Promise<T> {
  const leaderLost = new AbortController();
  const stop = effect(() => {
    if (isLeaderless.value) leaderLost.abort();
  });
  try {
    if (!leaderLost.signal.aborted) {
      try {
        return await read(AbortSignal.any([signal, leaderLost.signal]), false);
      } catch (error) {
        const isUnavailable =
          leaderLost.signal.aborted || (error instanceof ApiError && error.status === 503);
        if (signal.aborted || !isUnavailable) throw error;
      }
    }
    return await read(signal, true);
  } finally {
    stop();
  }
}
