import type { Clock, Timer } from '../../base/clock.ts';
import type { Scheduling } from './scheduler.ts';

/** How a machine's clocks differ from true time. */
export interface ClockSkew {
  /** Speed of the monotonic clock, about 1. */
  readonly rate: number;
  /** The offset of the wall clock, in milliseconds. */
  wallOffsetMs: number;
}

const HELD_APART_MS = 0.01;
/** The minimum timer delay. A shorter one could be lost to floating-point rounding, and time would not advance. */
const TIMER_MS_MIN = 0.001;

/**
 * One run of a simulated process. All its events pass through here, so that a crash cancels them all and a
 * pause (a long garbage collection, a suspended virtual machine) delays them all.
 */
export class SimProcess {
  readonly #scheduler: Scheduling;
  readonly #skew: ClockSkew;
  readonly #startedMs: number;
  /** The wrapper that runs every event of this process. */
  readonly #run: (callback: () => void) => void;
  #alive = true;
  #pausedUntilMs = 0;
  /** The number of events that the current pause has delayed. */
  #held = 0;
  /** The true time that the current event has reached through `work`. */
  #workedUntilMs = 0;
  #cpuMs = 0;

  constructor(scheduler: Scheduling, skew: ClockSkew, run: (callback: () => void) => void) {
    this.#scheduler = scheduler;
    this.#skew = skew;
    this.#run = run;
    this.#startedMs = scheduler.nowMs;
  }

  get alive(): boolean {
    return this.#alive;
  }

  /** Stops the process permanently and cancels all its pending callbacks. */
  crash(): void {
    this.#alive = false;
  }

  get isPaused(): boolean {
    return this.#pausedUntilMs > this.#scheduler.nowMs;
  }

  pause(durationMs: number): void {
    this.#held = 0;
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#scheduler.nowMs + durationMs);
  }

  /**
   * Lets the current event take this long. The process's clocks advance at once, and its other events and whatever it
   * schedules from now on are delayed accordingly.
   */
  work(durationMs: number): void {
    this.#workedUntilMs = this.#nowMs + durationMs;
    this.#cpuMs += durationMs;
    this.pause(this.aheadMs);
  }

  /** How far `work` has taken this process ahead of the scheduler. */
  get aheadMs(): number {
    return Math.max(0, this.#workedUntilMs - this.#scheduler.nowMs);
  }

  get #nowMs(): number {
    return Math.max(this.#scheduler.nowMs, this.#workedUntilMs);
  }

  /** Runs `effect` when the scheduler has caught up with the current event, even during a pause, unless the process has died by then. */
  emit(effect: () => void): void {
    this.#scheduler.schedule(this.aheadMs, () => this.#alive && effect());
  }

  /** Ends a pause early. Events that were already delayed keep their new times. */
  resume(): void {
    this.#pausedUntilMs = 0;
  }

  /** Runs `callback` in this process now, if it is alive. */
  run(callback: () => void): void {
    if (this.#alive) this.#run(callback);
  }

  /** Runs `callback` in this process now, or after the pause if it is paused. Does nothing if it is dead. */
  enter(callback: () => void): void {
    if (this.isPaused) this.after(0, callback);
    else this.run(callback);
  }

  /**
   * Runs `callback` in this process after `delayMs` of true time, or later if it is paused. Does nothing if
   * it is dead by then.
   */
  after(delayMs: number, callback: () => void): Timer {
    let timer: Timer;
    const run = (): void => {
      if (!this.#alive) return;
      const held = this.#pausedUntilMs - this.#scheduler.nowMs;
      // Space out delayed events, as a real process works through its backlog.
      if (held > 0) timer = this.#scheduler.schedule(held + HELD_APART_MS * this.#held++, run);
      else this.#run(callback);
    };
    timer = this.#scheduler.schedule(this.aheadMs + delayMs, run);
    return { cancel: () => timer.cancel() };
  }

  /** Time as this process sees it. */
  readonly clock: Clock = {
    monotonicMs: () => (this.#nowMs - this.#startedMs) * this.#skew.rate,
    wallMs: () => this.#nowMs + this.#skew.wallOffsetMs,
    cpuMs: () => this.#cpuMs,
    setTimer: (delayMs, callback) => this.after(Math.max(delayMs / this.#skew.rate, TIMER_MS_MIN), callback),
    defer: (callback) => {
      this.after(0, callback);
    },
    nextTurn: (callback) => {
      this.after(0, callback);
    },
  };
}
