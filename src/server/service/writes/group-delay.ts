/** The fraction of the expected clients that ends the wait, because a few may always pause. */
const ENOUGH = 0.9;
/** A round that answers fewer requests is not followed by a wait. */
const ANSWERED_MIN = 4;
/**
 * A round waits for this fraction of the previous round's duration, up to `WAIT_MS_MAX`. Evenly spaced
 * requests never reach a full round's count in half a round, so waits do not succeed for them (unless the
 * servers are so far apart that rounds overlap, and then two milliseconds matter little).
 */
const WAIT_SHARE = 0.5;
const WAIT_MS_MAX = 2;
/** The limit on a wait that is extended because overlapping rounds keep completing. */
const WHOLE_WAIT_MS_MAX = 4;
/** The maximum number of rounds sent without waiting after failed waits. */
const SKIPPED_MAX = 256;

/**
 * Adaptive group commit delay, like PostgreSQL's `commit_delay` but self-tuning. It saves a sixth of the
 * servers' CPU time at 50 connections.
 *
 * It decides whether the next round (batch) of writes should wait for the clients that were just answered.
 * Closed-loop clients send their next request right after a reply. A round that started immediately would
 * miss them, which gives two half-full rounds that each cost as much as a full one. If clients do not come
 * back, waiting only adds latency, so it is retried after 2, 4, 8, … rounds.
 */
export class GroupDelay {
  #expected = 0;
  #sinceMs = 0;
  #untilMs = 0;
  #pays = false;
  #skips = 0;
  #nextSkips = 1;

  /** The number of requests that ends the current wait early, or 0 if there is no wait. */
  get expected(): number {
    return this.#expected;
  }

  /**
   * True if the last wait succeeded. All clients then share one round, and a late one should wait for it to complete.
   */
  get pays(): boolean {
    return this.#pays;
  }

  /**
   * Records a round that took `tookMs` and answered `requests` requests, while `waiting` others were already queued.
   */
  answered(requests: number, waiting: number, tookMs: number, nowMs: number): void {
    if (requests + waiting < ANSWERED_MIN) this.#pays = false;
    const untilMs = nowMs + Math.min(WAIT_MS_MAX, WAIT_SHARE * tookMs);
    if (this.#expected > 0 && (waiting > 0 || nowMs < this.#untilMs)) {
      this.#expected += ENOUGH * requests;
      this.#untilMs = Math.min(untilMs, this.#sinceMs + WHOLE_WAIT_MS_MAX);
      return;
    }
    if (requests < ANSWERED_MIN) return;
    if (this.#skips > 0) {
      this.#skips--;
      return;
    }
    this.#expected = ENOUGH * (requests + waiting);
    this.#sinceMs = nowMs;
    this.#untilMs = untilMs;
  }

  /** How many more milliseconds the next round should wait, given `waiting` requests. 0 means that it can start. */
  waitMs(waiting: number, nowMs: number): number {
    if (this.#expected === 0) return 0;
    const isSuccess = waiting >= this.#expected;
    if (!isSuccess && nowMs < this.#untilMs) return this.#untilMs - nowMs;
    this.#expected = 0;
    this.#pays = isSuccess;
    this.#nextSkips = isSuccess ? 1 : Math.min(2 * this.#nextSkips, SKIPPED_MAX);
    this.#skips = isSuccess ? 0 : this.#nextSkips;
    return 0;
  }
}
