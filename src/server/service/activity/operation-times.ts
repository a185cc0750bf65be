import type { Clock } from '../../../base/clock.ts';
import type { OperationTimer } from '../../../state/txn/batch.ts';

const INITIAL_LENGTH = 256;

/** How long each operation of the command that was applied last has run. */
export class OperationTimes implements OperationTimer {
  /** The index of the slowest operation. */
  slowestAt = 0;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The start of the command, followed by the end of each operation. */
  #marksMs = new Float64Array(INITIAL_LENGTH);
  #count = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  get beganMs(): number {
    return this.#marksMs[0] as number;
  }

  begin(): void {
    this.#count = this.slowestAt = 0;
    this.#marksMs[0] = this.#clock.monotonicMs();
  }

  lap(): void {
    const at = this.#count++;
    if (this.#count === this.#marksMs.length) {
      const longer = new Float64Array(2 * this.#count);
      longer.set(this.#marksMs);
      this.#marksMs = longer;
    }
    this.#marksMs[at + 1] = this.#clock.monotonicMs();
    if (this.durationMs(at) > this.durationMs(this.slowestAt)) this.slowestAt = at;
  }

  /** Returns 0 for an operation that did not run, such as one of a repeated batch. */
  durationMs(at: number): number {
    return at < this.#count ? (this.#marksMs[at + 1] as number) - (this.#marksMs[at] as number) : 0;
  }
}
