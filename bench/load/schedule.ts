/**
 * The schedule of an open loop: `rate` evenly spaced requests per second from `startMs`. A late request keeps
 * its original due time, so a stalled server is charged for every request that it delays. This avoids
 * coordinated omission.
 */
export class Schedule {
  readonly #startMs: number;
  readonly #intervalMs: number;
  /** The number of requests taken so far. */
  taken = 0;

  constructor(startMs: number, rate: number) {
    this.#startMs = startMs;
    this.#intervalMs = 1000 / rate;
  }

  /** How many requests are due and not taken. */
  due(nowMs: number): number {
    if (nowMs < this.#startMs) return 0;
    return Math.floor((nowMs - this.#startMs) / this.#intervalMs) + 1 - this.taken;
  }

  /** Takes the next request and returns its due time. */
  take(): number {
    return this.#startMs + this.taken++ * this.#intervalMs;
  }
}
