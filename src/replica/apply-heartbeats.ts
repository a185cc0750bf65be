import type { Clock } from '../base/clock.ts';

/** To read the clock for every step would cost a hundredth of a write. */
const STEPS_BETWEEN_LOOKS = 16;

interface SignsParts {
  readonly clock: Clock;
  readonly intervalMs: number;
  /** Of one execution: none are given after that. */
  readonly durationMsMax: number;
}

/**
 * Lets the others hear of a server while it executes entries, and no timer runs. An entry is executed in one go, and may have thousands of
 * keys: where these have to come from the disk, that takes longer than an election timeout. A server that takes as long as a disk may
 * stall falls silent, so that another one takes its place. With TLS they come too late: Node ends such writes in a later turn.
 */
export class ApplyHeartbeats {
  readonly #parts: SignsParts;
  readonly #give: () => void;
  /** Null: nothing is being executed. */
  #steps: number | null = null;
  #beganMs = 0;
  #givenMs = 0;

  /** `give` sends one at once. */
  constructor(parts: SignsParts, give: () => void) {
    this.#parts = parts;
    this.#give = give;
  }

  /** Runs the execution. */
  during(execute: () => void): void {
    this.#steps = 0;
    execute();
    this.#steps = null;
  }

  /** The execution, if there is one, has got a little further. */
  step(): void {
    if (this.#steps === null || this.#steps++ % STEPS_BETWEEN_LOOKS !== 0) return;
    const { clock, intervalMs, durationMsMax } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (this.#steps === 1) this.#beganMs = this.#givenMs = nowMs;
    if (nowMs - this.#givenMs < intervalMs || nowMs - this.#beganMs > durationMsMax) return;
    this.#givenMs = nowMs;
    this.#give();
  }
}
