import { SimFailure } from './failure.ts';
import type { Scheduler } from './scheduler.ts';
import type { SeenRange } from './watch-log.ts';
import type { WorldOptions } from './world-options.ts';

/** What clients were told of earlier versions. Fails the run as soon as it does not fit together. */
export class PastLog {
  readonly #scheduler: Scheduler;
  readonly #clockDrift: number;
  /** Up to which version everything was gone, and since when somebody knew. */
  readonly #gone: { readonly through: number; readonly sinceMs: number }[] = [];
  readonly #seen = new Map<string, SeenRange>();
  /** When changes were asked for, by their versions. */
  readonly #made = new Map<number, number>();

  constructor(scheduler: Scheduler, { clockDrift }: Pick<WorldOptions, 'clockDrift'>) {
    this.#scheduler = scheduler;
    this.#clockDrift = clockDrift;
  }

  get nowMs(): number {
    return this.#scheduler.nowMs;
  }

  /** Somebody was told that his write, which he asked for at `calledMs`, has made this version. */
  made(version: number, calledMs: number): void {
    this.#made.set(version, calledMs);
  }

  /** Somebody was told that this version, which is not the present one, is gone: so it is from now on, for everybody. */
  gone(version: number): void {
    if (version > (this.#gone.at(-1)?.through ?? 0))
      this.#gone.push({ through: version, sinceMs: this.nowMs });
  }

  /** Somebody has read all keys that `scope` stands for as they were at an earlier version, which he asked for at `askedMs`. */
  read(scope: string, range: SeenRange, askedMs: number): void {
    const { version, records } = range;
    const gone = this.#gone.findLast(({ sinceMs }) => sinceMs < askedMs);
    if (gone !== undefined && version <= gone.through)
      throw new SimFailure(`version ${version} was read after all up to ${gone.through} was gone`);
    const name = `${scope} at version ${version}`;
    const before = this.#seen.get(name) ?? range;
    this.#seen.set(name, before);
    for (const key of new Set([...before.records.keys(), ...records.keys()])) {
      const [one, other] = [before.records.get(key), records.get(key)];
      if (one?.version !== other?.version || one?.value !== other?.value)
        throw new SimFailure(
          `${name} was read twice, and ${key} had version ${one?.version} and ${other?.version}`,
        );
    }
  }

  /** Somebody has asked now for the keys as they were so long ago, and was shown this version: nothing that was asked for later is in it. */
  readAgo(version: number, agoMs: number): void {
    // The cluster's time may stand still, but it does not run ahead by more than clocks do.
    const latestMs = this.nowMs - agoMs + 5 + Math.ceil(agoMs * this.#clockDrift * 1.2);
    for (const [made, calledMs] of this.#made)
      if (made <= version && calledMs > latestMs)
        throw new SimFailure(`version ${version} is of ${agoMs} ms ago, and has what was asked for later`);
  }
}
