import type { Clock } from './clock.ts';

const WAIT_MS = 50;
/** A server that is always busy must still enforce its timeouts. */
const ATTEMPTS_MAX = 10;

/**
 * Calls back once the event loop has had time to read its sockets. After a long request, the timers that are due fire before
 * any input is read, so a timeout must wait for this before it blames a client.
 */
export function afterInput(clock: Clock, callback: () => void, attempts = ATTEMPTS_MAX): void {
  const sinceMs = clock.monotonicMs();
  clock.setTimer(WAIT_MS, () => {
    const wasBlocked = clock.monotonicMs() - sinceMs > 2 * WAIT_MS;
    if (wasBlocked && attempts > 1) afterInput(clock, callback, attempts - 1);
    else callback();
  });
}
