import type { Clock } from '../../../base/clock.ts';

/** Reading the clock at every step would add about 1% to the cost of a write. */
const STEPS_PER_CLOCK_READ = 16;

interface HeartbeatParts {
  readonly clock: Clock;
  readonly intervalMs: number;
  /** Must send a heartbeat immediately. `elapsedMs` is how long the work has taken so far. */
  readonly send: (elapsedMs: number) => void;
  /** Called at the end of work that has sent a heartbeat. */
  readonly ended: (elapsedMs: number) => void;
}

/**
 * Sends heartbeats while the server applies an entry or answers a read, and timers cannot run. Both are synchronous, and
 * one Redis script can take a minute. Only progress sends a heartbeat, so a server that hangs is still replaced.
 */
export class ApplyHeartbeats {
  readonly #parts: HeartbeatParts;
  /** The number of steps of the current work, or null outside of `during`. */
  #steps: number | null = null;
  #beganMs = 0;
  #sentMs = 0;
  /** Whether the current work has sent a heartbeat. */
  #isLong = false;

  constructor(parts: HeartbeatParts) {
    this.#parts = parts;
  }

  /**
   * Runs `work`, during which `step` may send heartbeats. A nested call is part of the outer one. Large work starts with a
   * heartbeat, which the peers repeat, because it can take long before its first step.
   */
  during<T>(work: () => T, isLarge = false): T {
    if (isLarge)
      return this.during(() => {
        this.#steps = (this.#steps ?? 0) + 1;
        this.#sendAfter(0);
        return work();
      });
    if (this.#steps !== null) return work();
    this.#steps = 0;
    try {
      return work();
    } finally {
      this.#steps = null;
      if (this.#isLong) {
        this.#isLong = false;
        this.#parts.ended(this.#parts.clock.monotonicMs() - this.#beganMs);
      }
    }
  }

  /** Reports progress of the current work, and sends a heartbeat if one is due. Does nothing outside of `during`. */
  step(): void {
    if (this.#steps === null || this.#steps++ % STEPS_PER_CLOCK_READ !== 0) return;
    this.#sendAfter(this.#parts.intervalMs);
  }

  #sendAfter(intervalMs: number): void {
    const { clock, send } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (this.#steps === 1) this.#beganMs = this.#sentMs = nowMs;
    if (nowMs - this.#sentMs < intervalMs) return;
    this.#sentMs = nowMs;
    this.#isLong = true;
    send(nowMs - this.#beganMs);
  }
}
