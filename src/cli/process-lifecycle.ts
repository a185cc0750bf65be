import { KvraftError, messageOf } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { ClusterConfig } from '../server/config.ts';
import { exitCodeOf, exitCodes } from './exit-codes.ts';
import { onSignals, STOP_SIGNALS } from './signals.ts';

/** A stop that takes longer has lost its patience: the log makes up for it at the next start. */
const STOP_MS_MAX = 5_000;

/** The end of a process that must not go on. A stack is of use only where the error is a fault of kvraft's own. */
export function die(logger: Logger, error: unknown): never {
  const stack = error instanceof Error && !(error instanceof KvraftError) ? { stack: error.stack } : {};
  logger.error({ error: messageOf(error), ...stack }, `stopped: ${messageOf(error)}`);
  process.exit(exitCodeOf(error));
}

/** What the environment has changed is hard to find out otherwise. */
export function tellVariables({ variables }: ClusterConfig, logger: Logger): void {
  if (variables.length > 0)
    logger.info({ variables }, 'variables take the place of what the configuration says');
}

interface Running {
  stop(): Promise<void>;
}

/**
 * Stops what runs, and then the process, on the first signal that asks for it, or when the process that started this
 * one is gone. Called before anything is started, which may take long; the function that it gives back is told what runs.
 */
export function stopOnSignals(logger: Logger): (started: Running) => void {
  let running: Running | null = null;
  let stopping = false;
  const stop = async (signal: string): Promise<void> => {
    if (stopping) return;
    stopping = true;
    logger.info({ signal }, 'stopping');
    setTimeout(() => process.exit(exitCodes.failed), STOP_MS_MAX).unref();
    // A start that is cut short is made up for by the next one, as after a crash.
    await running?.stop();
    process.exit(exitCodes.done);
  };
  onSignals(STOP_SIGNALS, (signal) => void stop(signal));
  const orphaned = (): void => void stop('the process that started this one is gone');
  process.on('disconnect', orphaned);
  // Whoever started this process may be gone by now: `send` tells that there was somebody, and stays.
  if (process.send !== undefined && !process.connected) orphaned();
  return (started) => void (running = started);
}
