/** The share of those who are expected that is enough: one or two may always pause. */
const ENOUGH = 0.9;
/** Fewer answers at once are not worth a wait. */
const ANSWERED_MIN = 4;
/**
 * How long a round waits: this share of what the last one took, up to so many milliseconds. Requests that come evenly, whoever sends
 * them, are never as many in half a round as in a whole one, so for them no wait succeeds (unless servers are so far apart that
 * rounds overlap, where two milliseconds are little).
 */
const WAIT_SHARE = 0.5;
const WAIT_MS_MAX = 2;
/** Where rounds overlap, and further answers come during a wait, it ends after so long. */
const WHOLE_WAIT_MS_MAX = 4;
/** After waits in vain, the most rounds that go at once before it is tried again. */
const SKIPPED_MAX = 256;

/**
 * Saves a sixth of the servers' processor time at 50 connections.
 *
 * It says whether a round of writes should wait for the clients that were answered just now. Those that send their next request when
 * they have a reply come back right after it. A round that began at the end of the last one would take only who waited
 * meanwhile, and leave the others to the next: two rounds, each half as full, where one costs as much as both carry. Where
 * clients do not come back, waits cost time for nothing, so the next ones are tried after 2, 4, 8 … rounds.
 *
 * Databases know it as commit delay (PostgreSQL's `commit_delay`); this one finds out by itself when it pays.
 */
export class GroupDelay {
  /** Requests that make the wait a success; 0 while there is none. */
  #expected = 0;
  #sinceMs = 0;
  #untilMs = 0;
  #pays = false;
  #skips = 0;
  #nextSkips = 1;

  /** A round waits until there are so many requests, or its time is over; 0: it does not wait. */
  get expected(): number {
    return this.#expected;
  }

  /** The last wait brought the clients back: all of them are in one round, and who is late does better to wait for its end. */
  get pays(): boolean {
    return this.#pays;
  }

  /** A round ended that took `tookMs`, and brings answers to so many requests; others wait already. */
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

  /** Milliseconds that the next round should wait at most, while so many requests are there for it; 0: it may go. */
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
