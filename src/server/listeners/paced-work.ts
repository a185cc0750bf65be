import type { Clock } from '../../base/clock.ts';

/** The time budget for all work in one event-loop iteration. At least one chunk always runs. */
const TURN_MS_MAX = 2;

/** Runs one short chunk of work. Returns true if there is more to do. */
export type Work = () => boolean;

/**
 * Runs long tasks, such as scans of many keys, in chunks and round-robin. Running one at a stretch would
 * block other clients and make a leader miss its heartbeats.
 */
export class PacedWork {
  readonly #clock: Clock;
  #waiting: Work[] = [];
  /** True if this event-loop iteration has used its budget. */
  #isDone = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** True if work added now has to wait for a later iteration. */
  get isBusy(): boolean {
    return this.#isDone;
  }

  /** Adds a task, which starts immediately unless the budget is used up. It must not throw. */
  add(work: Work): void {
    this.#waiting.push(work);
    if (!this.#isDone) this.#turn();
  }

  /** Marks this iteration's budget as used by work that ran outside the queue. */
  spent(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#endTurn();
  }

  #turn(): void {
    this.#isDone = true;
    const endMs = this.#clock.monotonicMs() + TURN_MS_MAX;
    do {
      const work = this.#waiting.shift();
      if (work?.() === true) this.#waiting.push(work);
    } while (this.#waiting.length > 0 && this.#clock.monotonicMs() < endMs);
    this.#endTurn();
  }

  #endTurn(): void {
    const next = (): void => {
      this.#isDone = false;
      if (this.#waiting.length > 0) this.#turn();
    };
    // Defer once more so that new connections go first. One is accepted per iteration, and each would
    // otherwise wait for a chunk.
    this.#clock.nextTurn(() => this.#clock.defer(next));
  }
}
