import type { Clock, Timer } from '../../../base/clock.ts';

/** The callbacks that ticks drive. */
export interface TickWork {
  /** Called with the number of ticks that have passed. */
  pass(count: number): void;
  /** Does the periodic work. Returns how many of the following ticks may be coalesced; 1 means none. */
  poll(): number;
}

/**
 * The tick timer of a server. A busy server gets ticks one by one. An idle server gets several at once,
 * because waking up costs far more than the work itself. A pause of the process counts as no more ticks than
 * were scheduled.
 */
export class Ticks {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #work: TickWork;
  #timer: Timer | null = null;
  /** The number of ticks that end when the timer fires. The first of them started at `#sinceMs`. */
  #coming = 1;
  #sinceMs = 0;
  /** The number of ticks from the last `poll` until the timer is due. */
  #granted = 1;

  constructor(clock: Clock, tickMs: number, work: TickWork) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#work = work;
  }

  /** Whether ticks are being coalesced because the server is idle. */
  get isIdle(): boolean {
    return this.#coming > 1;
  }

  /** The number of ticks that were allowed to pass since the last `poll`. Any time beyond them was a pause. */
  get granted(): number {
    return this.#granted;
  }

  start(): void {
    this.#sinceMs = this.#clock.monotonicMs();
    this.#wait(this.#tickMs);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#coming = 1;
  }

  /** Ends coalescing because of activity: from now on, ticks pass one by one. */
  wake(): void {
    if (this.#coming === 1) return;
    this.catchUp();
    if (this.#coming === 1) return;
    this.#granted -= this.#coming - 1;
    this.#coming = 1;
    this.#wait(this.#sinceMs + this.#tickMs - this.#clock.monotonicMs());
  }

  /**
   * Delivers the coalesced ticks that have already elapsed, so that the core handles the next input at the right time.
   */
  catchUp(): void {
    if (this.#coming === 1) return;
    const passed = Math.floor((this.#clock.monotonicMs() - this.#sinceMs) / this.#tickMs);
    const count = Math.min(passed, this.#coming - 1);
    if (count <= 0) return;
    this.#coming -= count;
    this.#sinceMs += count * this.#tickMs;
    this.#work.pass(count);
  }

  /**
   * Called when a heartbeat has extended the timeouts. An idle server does its periodic work now and restarts
   * the timer, which saves a wake-up. This happens at most once per tick, because heartbeats that confirm
   * reads arrive thousands of times a second.
   */
  restart(): void {
    if (this.#coming > 1 && this.#coming < this.#granted) this.#poll();
  }

  #wait(delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(Math.max(0, delayMs), () => {
      const passed = this.#coming;
      this.#coming = 1;
      this.#work.pass(passed);
      this.#poll();
    });
  }

  #poll(): void {
    if (this.#timer === null) return;
    this.#coming = 1;
    const coming = this.#work.poll();
    // The periodic work may have stopped the server.
    if (this.#timer === null) return;
    this.#coming = coming;
    this.#granted = coming;
    this.#sinceMs = this.#clock.monotonicMs();
    this.#wait(coming * this.#tickMs);
  }
}
