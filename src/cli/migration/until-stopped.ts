import { timerDelay } from '../../base/node-clock.ts';
import { endBy, onSignals, STOP_SIGNALS } from '../terminal/signals.ts';

/** How long a copy can continue after a stop signal, to reach a clean end. */
const GRACE_MS = 5_000;

export interface Stoppable {
  /** `signal` asks the copy to stop. It rejects unless everything was copied. After the signal, `cancelDeadline` lets it take any time. */
  run(signal: AbortSignal, cancelDeadline: () => void): Promise<void>;
  /** Closes the connections, which makes all pending requests fail. Idempotent. */
  close(): void;
  /** What the user has to do after an interruption. */
  readonly advice: string;
  /** Replaces `GRACE_MS`, for a copy whose last step takes longer. */
  readonly graceMs?: number;
}

/**
 * Runs a copy between two stores and closes its connections. If a stop signal leaves the copy incomplete, the process
 * ends by that signal, whether or not the servers respond. A second signal ends it at once.
 */
export async function untilStopped(copy: Stoppable): Promise<void> {
  const stopped = new AbortController();
  let isCutOff = false;
  let deadline: NodeJS.Timeout | undefined;
  const cutOff = (): void => {
    isCutOff = true;
    copy.close();
  };
  const stopListening = onSignals(STOP_SIGNALS, (signal) => {
    stopListening();
    deadline = setTimeout(cutOff, timerDelay(copy.graceMs ?? GRACE_MS)).unref();
    stopped.abort(signal);
  });
  try {
    await copy.run(stopped.signal, () => clearTimeout(deadline));
  } catch (error) {
    if (error !== stopped.signal.reason && !isCutOff) throw error;
    console.error(`interrupted before everything was copied: ${copy.advice}`);
    endBy(stopped.signal.reason as NodeJS.Signals);
  } finally {
    stopListening();
    copy.close();
  }
}
