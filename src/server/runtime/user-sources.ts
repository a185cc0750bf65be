/** Gives a running server the users that its settings declare. */
import { poll } from '../../base/retry.ts';
import { messageOf } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import type { RunningServer, UserSource } from './setup.ts';

const CHECK_EVERY_MS = 200;
const RETRY_MS = 5_000;

/** Applies one source after the other, each until it is complete. Returns a function that stops this. */
export function applyUserSources(
  server: RunningServer,
  sources: readonly UserSource[],
  logger: FailureLog,
): () => void {
  const stopped = new AbortController();
  const { signal } = stopped;
  let hasFailed = false;
  const attempt = async (source: UserSource): Promise<boolean> => {
    try {
      const isComplete = (await source.apply?.(server, logger)) ?? true;
      hasFailed = false;
      logger.succeeded('users');
      return isComplete;
    } catch (error) {
      hasFailed = true;
      // The server itself reports that it has no leader.
      if (!signal.aborted && server.status().role === 'leader')
        logger.failed('users', `cannot ${source.purpose}: ${messageOf(error)}`);
      return false;
    }
  };
  const run = async (): Promise<void> => {
    for (const source of sources) {
      const delayMs = (): number => source.everyMs ?? (hasFailed ? RETRY_MS : CHECK_EVERY_MS);
      await poll(() => attempt(source), { delayMs, signal, ref: false });
    }
  };
  void run().catch((error: unknown) => signal.aborted || Promise.reject(error as Error));
  return () => stopped.abort();
}
