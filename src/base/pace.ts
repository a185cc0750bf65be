/**
 * Paces batches. A batch costs about the same regardless of its size (a sync, a message to each server,
 * thread wakeups), so new work waits while one is in flight, but for no longer than `ROUND_MS`. If servers
 * are far apart, batches overlap.
 */

/** After this many milliseconds, a batch in flight no longer delays the next one. */
const ROUND_MS = 1;
/**
 * The shortest wait that is worth a timer. Scaled clocks have rounding errors, so a shorter timer might fire
 * early forever.
 */
export const WAIT_MS_MIN = 0.01;

export class Pace {
  #beganMs = -Infinity;

  /**
   * Returns the milliseconds until the next batch may start, or 0 to start it now. If the last batch is still
   * in flight, it delays the next by at most `roundMs`.
   */
  waitMs(inFlight: boolean, nowMs: number, roundMs = ROUND_MS): number {
    const waitMs = this.#beganMs + roundMs - nowMs;
    return inFlight && waitMs >= WAIT_MS_MIN ? waitMs : 0;
  }

  /** Records the start of a batch. */
  began(nowMs: number): void {
    this.#beganMs = nowMs;
  }
}
