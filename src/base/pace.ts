/**
 * Paces batches. A batch costs about the same regardless of its size (a sync, a message to each server,
 * thread wakeups), so new work waits while one is in flight, but for no longer than `ROUND_MS`. If servers
 * are far apart, batches overlap. At a low rate nothing waits, because no other request would join the batch.
 */

/** After this many milliseconds, a batch in flight no longer delays the next one. */
const ROUND_MS = 1;
/**
 * The shortest wait that is worth a timer. Scaled clocks have rounding errors, so a shorter timer might fire
 * early forever.
 */
export const WAIT_MS_MIN = 0.01;

/** The average interval covers about this many requests. A pause counts as at most `INTERVAL_MS_MAX`. */
const REQUESTS_AVERAGED = 16;
const INTERVAL_MS_MAX = 4 * ROUND_MS;

export class Pace {
  #beganMs = -Infinity;
  /** The average time between two requests. */
  #intervalMs = 0;

  /**
   * Returns the milliseconds until the next batch may start, or 0 to start it now. If the last batch is still
   * in flight, it delays the next by at most `roundMs`.
   */
  waitMs(inFlight: boolean, nowMs: number, roundMs = ROUND_MS): number {
    const waitMs = this.#beganMs + roundMs - nowMs;
    return inFlight && this.#intervalMs < ROUND_MS && waitMs >= WAIT_MS_MIN ? waitMs : 0;
  }

  /** Records the start of a batch. */
  began(nowMs: number, requests: number): void {
    const intervalMs = Math.min((nowMs - this.#beganMs) / Math.max(1, requests), INTERVAL_MS_MAX);
    this.#intervalMs += Math.min(1, requests / REQUESTS_AVERAGED) * (intervalMs - this.#intervalMs);
    this.#beganMs = nowMs;
  }
}
