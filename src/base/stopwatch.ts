import type { Clock } from './clock.ts';

/**
 * Measures elapsed time for callers that must not underestimate it. Uses both clocks, because the monotonic
 * clock pauses while the machine sleeps and the wall clock may be set back.
 */
export class Stopwatch {
  readonly #clock: Clock;
  readonly #monotonicMs: number;
  readonly #wallMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#monotonicMs = clock.monotonicMs();
    this.#wallMs = clock.wallMs();
  }

  get elapsedMs(): number {
    const clock = this.#clock;
    return Math.max(clock.monotonicMs() - this.#monotonicMs, clock.wallMs() - this.#wallMs);
  }
}
