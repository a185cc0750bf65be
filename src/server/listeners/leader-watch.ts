import type { Clock } from '../../base/clock.ts';

/** The interval for polling the leader while a request is waiting for one. */
const askEveryMs = 20;

interface Waiting {
  readonly deadlineMs: number;
  readonly done: () => void;
}

export interface LeaderWatchOptions {
  readonly clock: Clock;
  /** Returns the configured id of the leader, or null if none is known. */
  readonly leader: () => number | null;
  /** Returns true if waiting for a leader is pointless. If absent, waiting is always worthwhile. */
  readonly isVain?: () => boolean;
}

/** Gives the current leader to listeners that redirect instead of forwarding, and lets them wait until one is known. */
export class LeaderWatch {
  readonly #options: LeaderWatchOptions;
  #waiting: Waiting[] = [];
  #willAsk = false;

  constructor(options: LeaderWatchOptions) {
    this.#options = options;
  }

  /** The configured id of the leader, or null if no leader was heard from recently. */
  get leader(): number | null {
    return this.#options.leader();
  }

  /** Calls back asynchronously when a leader is known, waiting becomes pointless, or the deadline passes. */
  wait(deadlineMs: number, done: () => void): void {
    this.#waiting.push({ deadlineMs, done });
    this.#askLater();
  }

  #askLater(): void {
    if (this.#willAsk) return;
    this.#willAsk = true;
    this.#options.clock.setTimer(askEveryMs, () => this.#ask());
  }

  #ask(): void {
    this.#willAsk = false;
    const nowMs = this.#options.clock.monotonicMs();
    const isOver = this.leader !== null || this.#options.isVain?.() === true;
    const ready = this.#waiting.filter(({ deadlineMs }) => isOver || deadlineMs <= nowMs);
    this.#waiting = this.#waiting.filter(({ deadlineMs }) => !isOver && deadlineMs > nowMs);
    if (this.#waiting.length > 0) this.#askLater();
    for (const { done } of ready) done();
  }
}
