import type { Script } from '../play.ts';
import type { Recording } from './recording.ts';

/** The real time that a message takes to cross the stage while something is happening. */
const FLIGHT_SECONDS = 0.6;
/** Playback is this many times faster while there are only heartbeats. */
const CALM_FACTOR = 7;
/** How quickly the playback speed adapts, in real milliseconds. */
const CHANGE_MS = 220;
/** The real time between steps when the user prefers reduced motion. */
const STEP_MS = 1_100;

/** Controls the playback speed, slowing down when there is something to see. */
export class Pace {
  /** Simulated milliseconds per real second. */
  msPerSecond = 0;
  #sinceStepMs = 0;

  /** Resets the speed, so that playback starts slowly. */
  rest(): void {
    this.msPerSecond = 0;
  }

  /** Returns the simulated time that passes in `realMs` real milliseconds. */
  advance(realMs: number, recording: Recording, ms: number, kind: Script['kind']): number {
    const slow = recording.flightMs / FLIGHT_SECONDS;
    // Random simulations and scenarios are always busy, so they always play at the faster speed.
    const isCalm = kind === 'world' || kind === 'scenario' || !recording.isBusy(ms);
    const wanted = isCalm ? slow * CALM_FACTOR : slow;
    this.msPerSecond += (wanted - this.msPerSecond) * Math.min(1, realMs / CHANGE_MS);
    return (this.msPerSecond * realMs) / 1_000;
  }

  /** In reduced-motion mode, returns the simulated time to display after `realMs` real milliseconds. */
  stepAfter(realMs: number, recording: Recording, ms: number): number {
    this.msPerSecond = recording.flightMs;
    this.#sinceStepMs += realMs;
    if (this.#sinceStepMs < STEP_MS) return ms;
    this.#sinceStepMs = 0;
    return recording.step(ms, 1) ?? ms + recording.flightMs;
  }
}
