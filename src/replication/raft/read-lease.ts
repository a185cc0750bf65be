/**
 * Lets the leader confirm reads without a round of heartbeats (thesis §6.4.1). See docs/adr/0076-lease-reads.md.
 *
 * A voter that receives a heartbeat with `isLease` takes no part in an election for `VOTE_HOLD_MS`. Once a quorum has answered such a
 * round, no other leader can exist until `READ_LEASE_MS` after the round began. All times are the caller's monotonic ones.
 */
import type { ConfState } from './types.ts';

export const READ_LEASE_MS = 75;
/** The excess over the lease covers clocks whose rates differ by up to a fifth. */
export const VOTE_HOLD_MS = 90;

/** A lease, or a round that asks for one. A quorum of one configuration need not intersect those of later ones. */
interface Term {
  readonly sinceMs: number;
  readonly conf: ConfState;
}

export class ReadLease {
  /** The time of the last read that could use a lease, which is before the start of any later round. Null if there was none. */
  askedMs: number | null = null;
  #requested: Term | null = null;
  #granted: Term | null = null;

  /** True while the round in flight asks for a lease. */
  get isRequested(): boolean {
    return this.#requested !== null;
  }

  /** The time for which the lease is still valid. There is none if this is not positive. */
  leftMs(nowMs: number, conf: ConfState): number {
    return this.#granted?.conf === conf ? this.#granted.sinceMs + READ_LEASE_MS - nowMs : 0;
  }

  /** Makes the round that is starting ask for a lease, if a read wants one. */
  request(conf: ConfState): void {
    this.#requested = this.askedMs === null ? null : { sinceMs: this.askedMs, conf };
  }

  /** Call this when a quorum has answered the round. */
  grant(): void {
    this.#granted = this.#requested ?? this.#granted;
    this.#requested = null;
  }

  reset(): void {
    this.#requested = this.#granted = null;
  }
}
