/** Lets a live import wait for kvraft. Giving up would discard the received changes, which Redis may no longer have. */
import { retry } from '../../../base/retry.ts';
import type { Send } from '../../../api/collections/commands.ts';
import { timerDelay } from '../../../base/node-clock.ts';
import { redisOf, type RedisAccess } from '../../../client/collections.ts';
import type { Client } from '../../../client/index.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import type { ImportHealth } from './health.ts';

const RETRY_MS = 1_000;
const REPORT_MS = 10_000;

const faultOf = (error: unknown): string | null =>
  error instanceof KvraftError &&
  error.outcome === 'not-applied' &&
  (error.retryable || error.code === 'QUOTA_EXCEEDED' || error.code === 'NO_SPACE')
    ? error.message
    : null;

/** Calls have no deadline, so the client's session resends a write until it is applied once. `timeoutMs` only triggers a message. */
export function waitingAccess(
  client: Client,
  signal: AbortSignal,
  timeoutMs: number,
  reporter: Reporter,
  health: ImportHealth,
): RedisAccess {
  let reportedMs = -Infinity;
  const report = (reason: string | null): void => {
    if (reason === null || performance.now() - reportedMs < REPORT_MS) return;
    reportedMs = performance.now();
    reporter.notice(`waiting for kvraft: ${reason}`);
  };
  const waiting =
    (send: Send): Send =>
    (database, commands, purpose) =>
      retry(
        () => {
          const timer = setInterval(
            report,
            timerDelay(timeoutMs),
            'the cluster is unavailable or overloaded',
          );
          return send(database, commands, purpose).finally(() => clearInterval(timer));
        },
        {
          signal,
          delayMs: RETRY_MS,
          faultOf,
          onFault(fault) {
            health.set(commands, fault);
            report(fault);
          },
        },
      ).finally(() => health.set(commands, null));
  const { send, write } = redisOf(client, signal, { timeout: Infinity });
  return { send: waiting(send), write: waiting(write) };
}
