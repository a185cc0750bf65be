/** Waiting, polling and retrying, for code that uses promises. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from './clock.ts';
import { nodeClock, timerDelay } from './node-clock.ts';

export interface Waiting {
  /** Ends a wait, which then rejects with an `AbortError`. */
  readonly signal?: AbortSignal | undefined;
  /** False if a wait must not keep the process alive. */
  readonly ref?: boolean;
  /** For code that the simulator runs. Only the real clock ends a wait before its time. */
  readonly clock?: Clock;
}

export interface Polling extends Waiting {
  /** The wait after each attempt. A function gets the number of attempts so far. */
  readonly delayMs: number | ((attempts: number) => number);
}

/** `failures` counts the attempts that have failed since the last recovery, including this one. */
export interface Retrying extends Polling {
  /** Describes an error that a later attempt may not have. Returns null if the error is final. It can also throw another one. */
  readonly faultOf: (error: unknown, failures: number) => string | null | Promise<string | null>;
  /** Receives each fault before the wait, and null once the fault is over. */
  readonly onFault?: (fault: string | null, failures: number) => void;
}

export interface Attempt {
  /** The number of attempts that have failed since the last recovery. */
  readonly failures: number;
  /** For an attempt that keeps running, such as a stream: reports that it works, which ends the fault and the backoff. */
  readonly recovered: () => void;
}

type Check<T> = (attempts: number) => T | false | undefined | Promise<T | false | undefined>;

/** Waits once. After 24.8 days, the limit of a timer, it resolves early. */
export const pause = (
  delayMs: number,
  { signal, ref = true, clock = nodeClock }: Waiting = {},
): Promise<void> =>
  clock === nodeClock
    ? sleep(timerDelay(Math.max(0, delayMs)), undefined, { signal, ref })
    : new Promise<void>((resolve) => clock.setTimer(delayMs, resolve)).then(() => signal?.throwIfAborted());

const delayAfter = (attempts: number, { delayMs }: Polling): number =>
  typeof delayMs === 'number' ? delayMs : delayMs(attempts);

/**
 * Returns the first result of `check` other than false or undefined. `check` gets the number of earlier attempts. With
 * `timeoutMs`, it returns undefined if a check ends without a result after that time.
 */
export function poll<T>(
  check: Check<T>,
  options: Polling & { readonly timeoutMs: number },
): Promise<T | undefined>;
export function poll<T>(check: Check<T>, options: Polling): Promise<T>;
export async function poll<T>(
  check: Check<T>,
  options: Polling & { readonly timeoutMs?: number },
): Promise<T | undefined> {
  const { clock = nodeClock } = options;
  const endMs = clock.monotonicMs() + (options.timeoutMs ?? Infinity);
  for (let attempts = 0; ;) {
    const result = await check(attempts++);
    if (result !== false && result !== undefined) return result;
    if (clock.monotonicMs() >= endMs) return undefined;
    await pause(delayAfter(attempts, options), options);
  }
}

/** Runs `task` again and again. Resolves once the signal has been aborted and the current run has ended. */
export async function repeat(
  task: () => Promise<void>,
  options: Polling & { readonly signal: AbortSignal },
): Promise<void> {
  for (let runs = 1; !options.signal.aborted; runs++) {
    await task();
    await pause(delayAfter(runs, options), options).catch(() => undefined);
  }
}

/** Repeats `action` until it succeeds, or fails with a final error. */
export async function retry<T>(action: (attempt: Attempt) => Promise<T>, options: Retrying): Promise<T> {
  const { faultOf, onFault } = options;
  let failures = 0;
  const recovered = (): void => {
    if (failures > 0) onFault?.(null, 0);
    failures = 0;
  };
  for (;;) {
    try {
      const result = await action({ failures, recovered });
      recovered();
      return result;
    } catch (error) {
      const fault = await faultOf(error, ++failures);
      if (fault === null) throw error;
      onFault?.(fault, failures);
    }
    await pause(delayAfter(failures, options), options);
  }
}
