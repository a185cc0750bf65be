import type { Script } from '../play.ts';
import type { Recording } from './recording.ts';

/** A message is under way for so long, in real seconds, while something happens. */
const FLIGHT_SECONDS = 0.6;
/** Where only heartbeats go round, time passes so much faster. */
const CALM_FACTOR = 7;
/** How soon the pace follows, in real milliseconds. */
const CHANGE_MS = 220;
/** For those who want nothing to move: from one moment to the next. */
const STEP_MS = 1_100;

/** How fast time passes on the stage: slowly where there is something to see. */
export class Pace {
  /** Milliseconds of the simulation in a real second. */
  msPerSecond = 0;
  #sinceStepMs = 0;

  /** Begins slowly. */
  rest(): void {
    this.msPerSecond = 0;
  }

  /** How much time passes on the stage in so many real milliseconds. */
  advance(realMs: number, recording: Recording, ms: number, kind: Script['kind']): number {
    const slow = recording.flightMs / FLIGHT_SECONDS;
    // In random worlds something happens always.
    const isCalm = kind === 'world' || kind === 'scenario' || !recording.isBusy(ms);
    const wanted = isCalm ? slow * CALM_FACTOR : slow;
    this.msPerSecond += (wanted - this.msPerSecond) * Math.min(1, realMs / CHANGE_MS);
    return (this.msPerSecond * realMs) / 1_000;
  }

  /** The moment to be shown after so many real milliseconds, where time goes in steps. */
  stepAfter(realMs: number, recording: Recording, ms: number): number {
    this.msPerSecond = recording.flightMs;
    this.#sinceStepMs += realMs;
    if (this.#sinceStepMs < STEP_MS) return ms;
    this.#sinceStepMs = 0;
    return recording.step(ms, 1) ?? ms + recording.flightMs;
  }
}
