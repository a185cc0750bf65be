import type { Clock, Timer } from '../../../base/clock.ts';
import { Pace, WAIT_MS_MIN } from '../../../base/pace.ts';
import { GroupDelay } from './group-delay.ts';

/** When one batch carries nearly all clients, the few late ones wait up to this long for it to complete. */
const FULL_ROUND_MS = 3;

/** The calls that are waiting and in flight. */
export interface Traffic {
  readonly isInFlight: boolean;
  /** The number of waiting calls, or null if the next ones gain nothing by waiting for more. */
  readonly waiting: number | null;
}

/** Decides when to send the next batch, so that each one carries the writes of many clients, and triggers the send. */
export class BatchPace {
  readonly #clock: Clock;
  readonly #send: () => void;
  readonly #pace = new Pace();
  readonly #delay = new GroupDelay();
  #timer: Timer | null = null;
  #timerMs = Infinity;
  /** True if calls are waiting for the batch in flight to complete. */
  #waitsForEnd = false;

  constructor(clock: Clock, send: () => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /** True if `begins` would still return false with `waiting` calls, so the caller can skip asking. */
  holds(waiting: number): boolean {
    return this.#timerMs !== Infinity && (this.#waitsForEnd || waiting < this.#delay.expected);
  }

  /** Returns true if batches can be sent now. Otherwise schedules a later send. */
  begins({ isInFlight, waiting }: Traffic): boolean {
    const nowMs = this.#clock.monotonicMs();
    const roundMs = this.#delay.pays ? FULL_ROUND_MS : undefined;
    const paceMs = this.#pace.waitMs(isInFlight, nowMs, roundMs);
    const waitMs = waiting === null ? paceMs : Math.max(paceMs, this.#delay.waitMs(waiting, nowMs));
    this.#waitsForEnd = paceMs > 0;
    if (waitMs > 0) this.#sendLater(waitMs, nowMs);
    else this.#pace.began(nowMs, waiting ?? 1);
    return waitMs <= 0;
  }

  /** Records that a batch sent at `sentMs` has answered `calls` calls, while `waiting` others were already queued. */
  answered(calls: number, waiting: number, sentMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#waitsForEnd = false;
    this.#delay.answered(calls, waiting, nowMs - sentMs, nowMs);
  }

  #sendLater(waitMs: number, nowMs: number): void {
    const atMs = nowMs + waitMs;
    if (this.#timerMs < atMs + WAIT_MS_MIN) return;
    this.#timer?.cancel();
    this.#timerMs = atMs;
    this.#timer = this.#clock.setTimer(waitMs, () => {
      this.#timerMs = Infinity;
      this.#send();
    });
  }
}
