import { Trail } from '../../replica/traces/trail.ts';

/** Twenty minutes of seconds, and a week of minutes. */
const SECONDS = 1_200;
const MINUTES = 10_080;
const MINUTE_MS = 60_000;

/**
 * When numbers were given out that only rise: versions of keys, ids of leases and of sessions. The replicated state has no times for
 * them, so each server remembers when it saw them, to the second for a while and to the minute for a week.
 */
export class CounterTimes {
  readonly #seconds = new Trail(SECONDS);
  readonly #minutes = new Trail(MINUTES);
  /** Nobody knows when these were given out. */
  readonly #before: number;
  #last: number;
  /** When it was noted. */
  #lastMs = 0;

  constructor(last: number) {
    this.#before = last;
    this.#last = last;
  }

  /** To be called within a second of each change, with the last number that there is and the time in milliseconds since 1970. */
  note(last: number, wallMs: number): void {
    if (last <= this.#last) return;
    this.#seconds.add(last, wallMs);
    if (minuteOf(wallMs) !== minuteOf(this.#lastMs)) this.#minutes.add(this.#last, this.#lastMs);
    this.#last = last;
    this.#lastMs = wallMs;
  }

  /** When it was given out; null: that is too long ago, or was before this server started. */
  when(number: number, wallMs: number): number | null {
    if (number <= this.#before) return null;
    if (number > this.#last) return wallMs;
    return (this.#seconds.reached(number) ?? this.#minutes.reached(number))?.atMs ?? null;
  }
}

const minuteOf = (wallMs: number): number => Math.floor(wallMs / MINUTE_MS);
