import type { Clock } from '../../base/clock.ts';
import type { Repetition } from '../net/transport.ts';

/** Reading the clock at every step would add about 1% to the cost of a write. */
const STEPS_PER_CLOCK_READ = 16;

interface HeartbeatParts {
  readonly clock: Clock;
  readonly intervalMs: number;
  /** No more heartbeats are sent once a single apply has taken this long. */
  readonly durationMsMax: number;
  /** Called when `mustYield` has become false again. */
  readonly resume: () => void;
}

/**
 * Sends heartbeats while the server applies entries and timers cannot run. An entry is applied synchronously
 * and can touch thousands of keys; reading those from disk can take longer than an election timeout. After
 * the disk stall limit the heartbeats stop, so that another server takes over.
 */
export class ApplyHeartbeats {
  /**
   * True from a heartbeat until the event loop has completed an iteration. No further entry may be applied in
   * that time, so that several long entries do not add up to the disk stall limit.
   */
  mustYield = false;
  readonly #parts: HeartbeatParts;
  readonly #send: (repetition: Repetition) => void;
  /** The number of steps in the current apply, or null outside of one. */
  #steps: number | null = null;
  #beganMs = 0;
  #sentMs = 0;

  /** `send` must send a heartbeat immediately. */
  constructor(parts: HeartbeatParts, send: (repetition: Repetition) => void) {
    this.#parts = parts;
    this.#send = send;
  }

  /** Runs `execute`, during which `step` may send heartbeats. */
  during(execute: () => void): void {
    this.#steps = 0;
    execute();
    this.#steps = null;
  }

  /** Reports progress of the current apply, and sends a heartbeat if one is due. Does nothing outside of `during`. */
  step(): void {
    if (this.#steps === null || this.#steps++ % STEPS_PER_CLOCK_READ !== 0) return;
    const { clock, intervalMs, durationMsMax } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (this.#steps === 1) this.#beganMs = this.#sentMs = nowMs;
    if (nowMs - this.#sentMs < intervalMs || nowMs - this.#beganMs > durationMsMax) return;
    this.#sentMs = nowMs;
    this.#send({ intervalMs, forMs: durationMsMax - (nowMs - this.#beganMs) });
    if (this.mustYield) return;
    this.mustYield = true;
    // The first callback can run in this iteration, before any timer or input.
    clock.nextTurn(() => clock.nextTurn(this.#resume));
  }

  readonly #resume = (): void => {
    this.mustYield = false;
    this.#parts.resume();
  };
}
