/** A handle of a pending timer. */
export interface Timer {
  /** Idempotent; a timer that was cancelled never fires. */
  cancel(): void;
}

/**
 * The server core's source of time: real in production, virtual in the simulator. Callbacks run one at a
 * time, and never inside the call that scheduled them.
 */
export interface Clock {
  /**
   * Milliseconds since an arbitrary origin. Never decreases, but may pause while the machine sleeps (see `Stopwatch`).
   */
  monotonicMs(): number;
  /** Milliseconds since the Unix epoch, which may jump. Use it only for display and for absolute expiry times. */
  wallMs(): number;
  /** The processor time that this process has used, in milliseconds. Absent if work takes no time on this clock. */
  cpuMs?(): number;
  /** Runs `callback` once, after `delayMs`. */
  setTimer(delayMs: number, callback: () => void): Timer;
  /**
   * Runs `callback` after the input of this event-loop iteration has been read, so that its work can be
   * batched. While clients are connecting, this may be a few iterations later.
   */
  defer(callback: () => void): void;
  /** Runs `callback` in the next event-loop iteration, after polling for new input, to collect a larger batch. */
  nextTurn(callback: () => void): void;
}

/**
 * Measures elapsed time for callers that must not underestimate it. Uses both clocks, because the monotonic
 * clock pauses while the machine sleeps and the wall clock may be set back.
 */
export class Stopwatch {
  readonly #clock: Clock;
  readonly #monotonicMs: number;
  readonly #wallMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#monotonicMs = clock.monotonicMs();
    this.#wallMs = clock.wallMs();
  }

  get elapsedMs(): number {
    const clock = this.#clock;
    return Math.max(clock.monotonicMs() - this.#monotonicMs, clock.wallMs() - this.#wallMs);
  }
}
