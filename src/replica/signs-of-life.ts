import type { Clock } from '../base/clock.ts';
import type { ReplicaOptions } from './options.ts';

/** To read the clock for every step would cost a hundredth of a write. */
const STEPS_BETWEEN_LOOKS = 16;
const SIGNS_PER_ELECTION_TIMEOUT = 4;

interface SignsParts {
  readonly clock: Clock;
  readonly options: Pick<ReplicaOptions, 'electionTimeoutMs' | 'diskStallMsMax'>;
}

/**
 * Lets the others hear of a server while it executes entries, and no timer runs. An entry is executed in one go, and may have thousands of
 * keys: where these have to come from the disk, that takes longer than an election timeout. A server that takes as long as a disk may
 * stall falls silent, so that another one takes its place.
 */
export class SignsOfLife {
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
    const { clock, options } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (this.#steps === 1) this.#beganMs = this.#givenMs = nowMs;
    const isDue = nowMs - this.#givenMs >= options.electionTimeoutMs / SIGNS_PER_ELECTION_TIMEOUT;
    if (!isDue || nowMs - this.#beganMs > options.diskStallMsMax) return;
    this.#givenMs = nowMs;
    this.#give();
  }
}
