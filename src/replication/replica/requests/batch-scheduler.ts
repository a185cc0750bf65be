import type { Clock, Timer } from '../../../base/clock.ts';
import { WAIT_MS_MIN } from '../../../base/pace.ts';
import type { ProposalRouter } from './proposal-router.ts';
import type { Reads } from './reads.ts';

export interface BatchSchedulerOptions {
  readonly router: Pick<ProposalRouter<unknown>, 'sendInMs'>;
  readonly reads: Pick<Reads, 'count' | 'askInMs' | 'isInFlight'>;
  readonly clock: Clock;
  /** The tick interval. Longer waits set no timer, because the next tick handles them. */
  readonly tickMs: number;
  /** Schedules a turn of the replica loop. */
  readonly schedule: () => void;
}

/** Which batches may be sent in the turn that starts at `nowMs`. */
export interface Due {
  readonly proposals: boolean;
  readonly reads: boolean;
  readonly nowMs: number;
}

/** Decides when batches of proposals and reads are sent, and schedules a turn when a held batch becomes due. */
export class BatchScheduler {
  readonly #options: BatchSchedulerOptions;
  #timer: Timer | null = null;
  #heldProposals = false;
  #heldReads = false;

  constructor(options: BatchSchedulerOptions) {
    this.#options = options;
  }

  /**
   * Schedules a turn for a new read, unless other reads are already held for the batch in flight. At 50
   * connections most reads arrive during a batch, and a turn for each would cost as much as answering it.
   */
  readWaits(): void {
    const { reads, schedule } = this.#options;
    if (!this.#heldReads || !reads.isInFlight) schedule();
  }

  /** Returns the batches that are due. Call this at the start of a turn. */
  due(): Due {
    const { router, reads, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const sendInMs = router.sendInMs(nowMs);
    const askInMs = reads.count === 0 ? Infinity : reads.askInMs(nowMs);
    // A batch that is due but has no leader does not count as held: it waits for an event, not for a timer.
    this.#heldProposals = isHeld(sendInMs);
    this.#heldReads = isHeld(askInMs);
    return { proposals: sendInMs <= 0, reads: askInMs <= 0, nowMs };
  }

  /**
   * Schedules the held batches. Call this at the end of a turn, which may have completed the batch that they
   * were waiting for.
   */
  next(): void {
    if (this.#timer !== null || !(this.#heldProposals || this.#heldReads)) return;
    const { router, reads, clock, tickMs, schedule } = this.#options;
    const nowMs = clock.monotonicMs();
    // Consider only held batches: one that was due but could not be sent in this turn cannot be sent in the
    // next either.
    const sendInMs = this.#heldProposals ? router.sendInMs(nowMs) : Infinity;
    const askInMs = this.#heldReads ? reads.askInMs(nowMs) : Infinity;
    const waitMs = Math.min(sendInMs, askInMs);
    if (waitMs > tickMs) return;
    // Wait one event-loop iteration, so that clients that were just answered can add their next requests to the batch.
    if (waitMs <= 0) return clock.nextTurn(schedule);
    this.#timer = clock.setTimer(Math.max(waitMs, WAIT_MS_MIN), () => {
      this.#timer = null;
      schedule();
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}

const isHeld = (waitMs: number): boolean => waitMs > 0 && waitMs !== Infinity;
