import type { Clock } from '../../../base/clock.ts';

/** The interval at which one waiter is checked. Releasing them one at a time keeps them from all resending for the same space. */
const CHECK_MS = 5;

interface Waiter {
  readonly session: number;
  readonly replyBytes: number;
  readonly answer: () => void;
}

/**
 * Delays the answers to batches that were deferred because the sessions had no space for their replies. A client resends a deferred
 * write at once, so it would otherwise fill the log with attempts.
 */
export class ReplyWaiters {
  readonly #clock: Clock;
  readonly #canRetry: (session: number, replyBytes: number) => boolean;
  /** In the order in which they are checked. */
  readonly #waiting = new Set<Waiter>();
  #isChecking = false;

  constructor(clock: Clock, canRetry: (session: number, replyBytes: number) => boolean) {
    this.#clock = clock;
    this.#canRetry = canRetry;
  }

  /** Calls `done` once another attempt is worthwhile, or at the deadline. */
  add(session: number, replyBytes: number, deadlineMs: number, done: () => void): void {
    const answer = (): void => {
      timer.cancel();
      if (this.#waiting.delete(waiter)) done();
    };
    const waiter = { session, replyBytes, answer };
    const timer = this.#clock.setTimer(Math.max(0, deadlineMs - this.#clock.monotonicMs()), answer);
    this.#waiting.add(waiter);
    this.#checkLater();
  }

  #checkLater(): void {
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#clock.setTimer(CHECK_MS, this.#check);
  }

  readonly #check = (): void => {
    this.#isChecking = false;
    const [first] = this.#waiting;
    if (first === undefined) return;
    this.#checkLater();
    if (this.#canRetry(first.session, first.replyBytes)) return first.answer();
    this.#waiting.delete(first);
    this.#waiting.add(first);
  };
}
