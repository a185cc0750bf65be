import { CounterTimeline } from '../../replication/replica/traces/counter-timeline.ts';

/** The number of samples kept: twenty minutes at one per second, and a week at one per minute. */
const SECONDS = 1_200;
const MINUTES = 10_080;
const MINUTE_MS = 60_000;

/**
 * Records when an increasing counter (key versions, lease ids or session ids) reached each value. The
 * replicated state has no timestamps for these, so each server remembers when it saw them: to the second for
 * twenty minutes, and to the minute for a week.
 */
export class CounterTimes {
  readonly #seconds = new CounterTimeline(SECONDS);
  readonly #minutes = new CounterTimeline(MINUTES);
  /** The counter's value at startup. The times of values up to this one are unknown. */
  readonly #before: number;
  #last: number;
  /** When `#last` was sampled. */
  #lastMs = 0;

  constructor(last: number) {
    this.#before = last;
    this.#last = last;
  }

  /** Samples the counter's current value at a Unix time in milliseconds. Call this within a second of each change. */
  note(last: number, wallMs: number): void {
    if (last <= this.#last) return;
    this.#seconds.add(last, wallMs);
    if (minuteOf(wallMs) !== minuteOf(this.#lastMs)) this.#minutes.add(this.#last, this.#lastMs);
    this.#last = last;
    this.#lastMs = wallMs;
  }

  /** When the counter reached `number`, or null if that was too long ago or before this server started. */
  when(number: number, wallMs: number): number | null {
    if (number <= this.#before) return null;
    if (number > this.#last) return wallMs;
    return (this.#seconds.reached(number) ?? this.#minutes.reached(number))?.atMs ?? null;
  }
}

const minuteOf = (wallMs: number): number => Math.floor(wallMs / MINUTE_MS);
