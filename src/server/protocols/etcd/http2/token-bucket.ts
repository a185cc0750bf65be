import type { Clock } from '../../../../base/clock.ts';

/** A rate limit that allows a burst of `burst` tokens, and then `perSecond` per second. */
export class TokenBucket {
  readonly #clock: Clock;
  readonly #burst: number;
  readonly #perSecond: number;
  #left: number;
  #seenMs: number;

  constructor(clock: Clock, burst: number, perSecond: number) {
    this.#clock = clock;
    this.#burst = burst;
    this.#perSecond = perSecond;
    this.#left = burst;
    this.#seenMs = clock.monotonicMs();
  }

  /** Takes tokens. Returns false, and takes none, if too few are left. */
  take(tokens = 1): boolean {
    const nowMs = this.#clock.monotonicMs();
    this.#left = Math.min(this.#burst, this.#left + ((nowMs - this.#seenMs) / 1_000) * this.#perSecond);
    this.#seenMs = nowMs;
    if (this.#left < tokens) return false;
    this.#left -= tokens;
    return true;
  }
}
