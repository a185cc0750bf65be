import type { Clock } from '../../../base/clock.ts';

/** A token bucket that allows a burst of `most` frames, and then `perSecond` per second. */
export class FrameBudget {
  readonly #clock: Clock;
  readonly #most: number;
  readonly #perSecond: number;
  #left: number;
  #seenMs: number;

  constructor(clock: Clock, most: number, perSecond: number) {
    this.#clock = clock;
    this.#most = most;
    this.#perSecond = perSecond;
    this.#left = most;
    this.#seenMs = clock.monotonicMs();
  }

  /** Takes one token. Returns false if none is left. */
  take(): boolean {
    const nowMs = this.#clock.monotonicMs();
    this.#left = Math.min(this.#most, this.#left + ((nowMs - this.#seenMs) / 1_000) * this.#perSecond);
    this.#seenMs = nowMs;
    if (this.#left < 1) return false;
    this.#left--;
    return true;
  }
}
