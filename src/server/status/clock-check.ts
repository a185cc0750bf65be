import type { Clock, Timer } from '../../base/clock.ts';

/** The threshold of the alert in deploy/alerts.yaml. */
export const CLOCK_SKEW_MS_MAX = 1_000;

const CHECK_EVERY_MS = 5_000;
const CONFIRM_EVERY_MS = 1_000;
const CONFIRMATIONS = 3;
const BARRIER_MS_MAX = 10_000;

interface CheckedReplica {
  readonly clockSkewMs: number | null;
  readBarrier(deadlineMs: number, done: (outcome: { readonly ok: boolean }) => void): void;
}

/**
 * Distinguishes a wrong clock from a delay. A server learns the cluster's time from the leader, so a pause, a slow link or an
 * unapplied clock command looks like a skew. A read barrier applies those commands, and its duration bounds the delay.
 */
export class ClockCheck {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'setTimer'>;
  readonly #replica: CheckedReplica;
  /** The consecutive checks that found a skew which no delay explains. */
  #confirmations = 0;
  /** Null while stopped. */
  #timer: Timer | null = null;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'setTimer'>, replica: CheckedReplica) {
    this.#clock = clock;
    this.#replica = replica;
  }

  /** How far this server's clock is ahead of the cluster's. Null if that is unknown, or if a large skew is not confirmed. */
  get skewMs(): number | null {
    return this.#isSkewed(0) && this.#confirmations < CONFIRMATIONS ? null : this.#replica.clockSkewMs;
  }

  start(): void {
    this.#record(false);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  #check(): void {
    if (!this.#isSkewed(0)) return this.#record(false);
    const startMs = this.#clock.monotonicMs();
    this.#replica.readBarrier(startMs + BARRIER_MS_MAX, ({ ok }) => {
      if (this.#timer !== null) this.#record(ok && this.#isSkewed(this.#clock.monotonicMs() - startMs));
    });
  }

  #record(isSkewed: boolean): void {
    this.#confirmations = isSkewed ? this.#confirmations + 1 : 0;
    const isConfirming = isSkewed && this.#confirmations < CONFIRMATIONS;
    this.#timer = this.#clock.setTimer(isConfirming ? CONFIRM_EVERY_MS : CHECK_EVERY_MS, () => this.#check());
  }

  /** A delay can only make a clock seem to be ahead. */
  #isSkewed(delayMs: number): boolean {
    const skewMs = this.#replica.clockSkewMs ?? 0;
    return skewMs < -CLOCK_SKEW_MS_MAX || skewMs > CLOCK_SKEW_MS_MAX + delayMs;
  }
}
