import type { Clock } from '../../base/clock.ts';

/** The time budget for all work in one event-loop iteration. At least one chunk always runs. */
const TURN_MS_MAX = 2;

/** After a chunk of at least this length, the others get this share of its time, because a write needs several iterations. */
const LONG_CHUNK_MS = 20;
const REST_SHARE = 1 / 8;
const REST_MS_MAX = 50;

/** Runs one short chunk of work. Returns true if there is more to do. */
export type Work = () => boolean;

/**
 * Runs long tasks, such as scans of many keys, in chunks and round-robin. Running one at a stretch would
 * block other clients and make a leader miss its heartbeats.
 */
export class PacedWork {
  readonly #clock: Clock;
  readonly #hasLongChunks: boolean;
  #waiting: Work[] = [];
  /** True if this event-loop iteration has used its budget. */
  #isDone = false;
  #isInChunk = false;

  /** `hasLongChunks` is for work that cannot always be split, and makes the queue rest after a long chunk. */
  constructor(clock: Clock, { hasLongChunks = false } = {}) {
    this.#clock = clock;
    this.#hasLongChunks = hasLongChunks;
  }

  /** True if work added now has to wait for a later iteration. False for the task whose turn it is. */
  get isBusy(): boolean {
    return this.#isDone && !this.#isInChunk;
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
    const beganMs = this.#clock.monotonicMs();
    let tookMs: number;
    this.#isInChunk = true;
    do {
      const work = this.#waiting.shift();
      if (work?.() === true) this.#waiting.push(work);
      tookMs = this.#clock.monotonicMs() - beganMs;
    } while (this.#waiting.length > 0 && tookMs < TURN_MS_MAX);
    this.#isInChunk = false;
    if (!this.#hasLongChunks || tookMs < LONG_CHUNK_MS) this.#endTurn();
    else this.#clock.setTimer(Math.min(REST_SHARE * tookMs, REST_MS_MAX), () => this.#endTurn());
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
