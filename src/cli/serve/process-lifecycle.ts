import { AssertionError } from '../../base/assert.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { exitCodeOf, exitCodes } from '../../common/exit-codes.ts';
import { onSignals, STOP_SIGNALS } from '../terminal/signals.ts';

/** The time limit for a graceful shutdown. After a forced exit, the next start recovers from the log. */
const STOP_MS_MAX = 5_000;

/** Logs a fatal error and exits. The stack trace is logged only for unexpected errors, which indicate a bug. */
export function die(logger: Logger, error: unknown): never {
  const stack = error instanceof Error && !(error instanceof KvraftError) ? { stack: error.stack } : {};
  // The message of an assertion states what should have been true.
  const kind = error instanceof AssertionError ? 'assertion failed: ' : '';
  logger.error({ error: messageOf(error), ...stack }, `stopped: ${kind}${messageOf(error)}`);
  process.exit(exitCodeOf(error));
}

export interface Running {
  /** Work that must precede the shutdown. It has no time limit, so the supervisor's grace period applies. */
  leave?(signal: string): Promise<void>;
  /** Resolves with the name of a client's request to stop, which is handled like a signal. */
  readonly shutdown?: Promise<string>;
  stop(): Promise<void>;
}

/**
 * Shuts down gracefully on the first stop signal, or when the parent process exits. Call this before startup,
 * which can be slow, and pass the started server to the returned function.
 */
export function stopOnSignals(logger: Logger): (started: Running) => void {
  let running: Running | null = null;
  let stopping = false;
  const stop = async (signal: string): Promise<void> => {
    if (stopping) return;
    stopping = true;
    logger.info({ signal }, 'stopping');
    await running?.leave?.(signal);
    setTimeout(() => process.exit(exitCodes.failed), STOP_MS_MAX).unref();
    // An interrupted startup is safe: the next start recovers as it would after a crash.
    await running?.stop();
    process.exit(exitCodes.done);
  };
  onSignals(STOP_SIGNALS, (signal) => void stop(signal));
  const orphaned = (): void => void stop('the parent process exited');
  process.on('disconnect', orphaned);
  // The parent may have exited already. `process.send` remains defined if there ever was an IPC channel.
  if (process.send !== undefined && !process.connected) orphaned();
  return (started) => {
    running = started;
    void started.shutdown?.then(stop);
  };
}
