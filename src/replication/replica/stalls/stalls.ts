import type { Clock } from '../../../base/clock.ts';
import type { ReplicaOptions } from '../options.ts';

/** The same entry can take this many times as long on another server, and a stall can delay a timeout by this multiple of itself. */
const SLOWDOWN_MAX = 10;
/** After a stall, the requests that have waited get as long again to complete, but at most this long. */
const RECOVERY_MS_MAX = 10_000;
/**
 * The stalls of followers count for this long in a row, and in the long run for this share of the time. Otherwise one
 * server that is always slow would keep every lease of the cluster from expiring.
 */
const CREDIT_MS = 20_000;
const CREDIT_SHARE = 1 / 4;

interface StallParts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly options: Pick<ReplicaOptions, 'electionTimeoutMs' | 'diskStallMsMax'>;
}

/**
 * Tracks the times in which a long entry or read keeps this server or a peer from serving its clients. Such a stall counts
 * neither against request timeouts nor against leases. See docs/adr/0037-leases-during-outages.md. All times are monotonic.
 */
export class Stalls {
  readonly #parts: StallParts;
  /** The latest series of stalls that follow each other closely. It ends when the waiting requests have had time to complete. */
  #series = { sinceMs: 0, endMs: -Infinity, longestMs: 0 };
  /** The latest stall during which this server's ticks go on, and the part of it that has been counted. */
  #observed = { untilMs: -Infinity, countedMs: 0 };
  #tickMs: number;
  #creditMs = CREDIT_MS;
  /** Until then, a full store is attributed to this server's last long entry. */
  #flushingUntilMs = -Infinity;
  /** The time by which the leader has yet to extend the leases. */
  unreportedMs = 0;
  #pendingMs = 0;

  constructor(parts: StallParts) {
    this.#parts = parts;
    this.#tickMs = parts.clock.monotonicMs();
  }

  /** Whether a request that has waited this long for work of this server is stalled. Less is ordinary latency. */
  isStall(waitedMs: number): boolean {
    return waitedMs >= this.#parts.options.electionTimeoutMs;
  }

  /**
   * Records work that has just blocked this server for `elapsedMs`. `waitedMs` is larger if its entry had to wait for
   * earlier ones.
   */
  blocked(elapsedMs: number, waitedMs: number): void {
    if (!this.isStall(waitedMs)) return;
    const { clock, options } = this.#parts;
    const nowMs = clock.monotonicMs();
    this.#extendSeries(nowMs, elapsedMs, 0);
    this.#tickMs = nowMs;
    this.#creditMs = Math.max(this.#creditMs, CREDIT_MS + SLOWDOWN_MAX * elapsedMs);
    this.#flushingUntilMs = Math.max(this.#flushingUntilMs, nowMs + SLOWDOWN_MAX * elapsedMs);
    this.unreportedMs += Math.min(elapsedMs, waitedMs - options.electionTimeoutMs);
  }

  /** Records that a server has been stalled for `elapsedMs`, and still is. */
  observe(elapsedMs: number, isLeader: boolean): void {
    if (!isLeader && this.#creditMs <= 0) return;
    const { clock, options } = this.#parts;
    const nowMs = clock.monotonicMs();
    // The next notice can be late, because not all of the work reports progress.
    const aheadMs = Math.min(elapsedMs, options.diskStallMsMax) + options.electionTimeoutMs / 2;
    this.#extendSeries(nowMs, elapsedMs, aheadMs);
    if (nowMs >= this.#observed.untilMs) this.tick(nowMs);
    this.#observed.untilMs = Math.max(this.#observed.untilMs, nowMs + aheadMs);
  }

  /** Whether a store that is too full to apply entries prolongs this server's last stall. */
  isFlushing(nowMs: number): boolean {
    return nowMs < this.#flushingUntilMs;
  }

  /** Adds the observed stalls to `unreportedMs`, in portions that are shorter than a useful lease. */
  tick(nowMs: number): void {
    const passedMs = nowMs - this.#tickMs;
    const observed = this.#observed;
    const portionMs = this.#parts.options.electionTimeoutMs / 2;
    this.#tickMs = nowMs;
    if (this.#creditMs < CREDIT_MS)
      this.#creditMs = Math.min(CREDIT_MS, this.#creditMs + CREDIT_SHARE * passedMs);
    if (nowMs < observed.untilMs) {
      this.#creditMs -= passedMs;
      observed.countedMs += passedMs;
      this.#pendingMs += passedMs;
      if (this.#pendingMs < portionMs) return;
      this.unreportedMs += this.#pendingMs;
      this.#pendingMs = 0;
    } else if (observed.countedMs > 0) {
      // The short portions have skipped the leases that were far from expiry.
      if (observed.countedMs >= portionMs) this.unreportedMs += observed.countedMs;
      observed.countedMs = this.#pendingMs = 0;
    }
  }

  /** The time to compare the deadlines of requests with. It stands still during stalls, and catches up some time after them. */
  timeoutClockMs(nowMs: number): number {
    const { sinceMs, endMs, longestMs } = this.#series;
    return nowMs >= endMs ? nowMs : Math.max(sinceMs, nowMs - SLOWDOWN_MAX * longestMs);
  }

  #extendSeries(nowMs: number, elapsedMs: number, aheadMs: number): void {
    const sinceMs = nowMs - elapsedMs;
    if (sinceMs > this.#series.endMs) this.#series = { sinceMs, endMs: nowMs, longestMs: 0 };
    const series = this.#series;
    series.sinceMs = Math.min(series.sinceMs, sinceMs);
    series.longestMs = Math.max(series.longestMs, elapsedMs);
    const recoveryMs = this.#parts.options.electionTimeoutMs + Math.min(series.longestMs, RECOVERY_MS_MAX);
    series.endMs = Math.max(series.endMs, nowMs + aheadMs + recoveryMs);
  }
}
