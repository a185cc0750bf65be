import type { Clock, Timer } from '../base/clock.ts';
import { Pace, WAIT_MS_MIN } from '../base/pace.ts';
import { GroupDelay } from './group-delay.ts';

/** Where one batch has nearly all clients in it, the few that are late wait so long for its end, milliseconds. */
const FULL_ROUND_MS = 3;

/** What waits to go, and what is on its way. */
export interface Traffic {
  readonly isInFlight: boolean;
  /** Calls that wait; null where those that go next are not worth a wait for others. */
  readonly waiting: number | null;
}

/** Says when the next batch may go, so that each carries the writes of many clients, and has it sent then. */
export class BatchPace {
  readonly #clock: Clock;
  readonly #send: () => void;
  readonly #pace = new Pace();
  readonly #delay = new GroupDelay();
  #timer: Timer | null = null;
  #timerMs = Infinity;
  /** Calls wait for the end of the batch under way. */
  #waitsForEnd = false;

  constructor(clock: Clock, send: () => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Whether one more call, with which so many wait, changes nothing: `begins` would say no again. */
  holds(waiting: number): boolean {
    return this.#timerMs !== Infinity && (this.#waitsForEnd || waiting < this.#delay.expected);
  }

  /** Whether batches go now. If not, they are sent later, as long as nothing has them sent before. */
  begins({ isInFlight, waiting }: Traffic): boolean {
    const nowMs = this.#clock.monotonicMs();
    const roundMs = this.#delay.pays ? FULL_ROUND_MS : undefined;
    const paceMs = this.#pace.waitMs(isInFlight, nowMs, roundMs);
    const waitMs = waiting === null ? paceMs : Math.max(paceMs, this.#delay.waitMs(waiting, nowMs));
    this.#waitsForEnd = paceMs > 0;
    if (waitMs > 0) this.#sendLater(waitMs, nowMs);
    else this.#pace.began(nowMs);
    return waitMs <= 0;
  }

  /** A batch that was sent at `sentMs` brought answers to so many calls, while others waited already. */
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
