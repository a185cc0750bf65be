import { SimFailure } from './failure.ts';
import type { Scheduler } from './scheduler.ts';
import type { SeenRange } from './watch-log.ts';
import type { WorldOptions } from './world-options.ts';

/** Records what clients learned about past versions, and fails the run on the first contradiction. */
export class PastLog {
  readonly #scheduler: Scheduler;
  readonly #clockDrift: number;
  readonly #downtimeMs: () => number;
  /** The compactions that clients learned of: the last compacted version, and when it was first reported. */
  readonly #gone: { readonly through: number; readonly sinceMs: number }[] = [];
  readonly #seen = new Map<string, SeenRange>();
  /** The call time of each write, by version. */
  readonly #made = new Map<number, number>();

  constructor(
    scheduler: Scheduler,
    { clockDrift }: Pick<WorldOptions, 'clockDrift'>,
    downtimeMs: () => number,
  ) {
    this.#downtimeMs = downtimeMs;
    this.#scheduler = scheduler;
    this.#clockDrift = clockDrift;
  }

  get nowMs(): number {
    return this.#scheduler.nowMs;
  }

  /** Records that a write called at `calledMs` created this version. */
  made(version: number, calledMs: number): void {
    this.#made.set(version, calledMs);
  }

  /** Records that a past version was reported as compacted. From now on no client may read it. */
  gone(version: number): void {
    if (version > (this.#gone.at(-1)?.through ?? 0))
      this.#gone.push({ through: version, sinceMs: this.nowMs });
  }

  /** Records a read of all keys in `scope` at a past version, requested at `askedMs`. */
  read(scope: string, range: SeenRange, askedMs: number): void {
    const { version, records } = range;
    const gone = this.#gone.findLast(({ sinceMs }) => sinceMs < askedMs);
    if (gone !== undefined && version <= gone.through)
      throw new SimFailure(`version ${version} was read after versions up to ${gone.through} were compacted`);
    const name = `${scope} at version ${version}`;
    const before = this.#seen.get(name) ?? range;
    this.#seen.set(name, before);
    for (const key of new Set([...before.records.keys(), ...records.keys()])) {
      const [one, other] = [before.records.get(key), records.get(key)];
      if (one?.version !== other?.version || one?.value !== other?.value)
        throw new SimFailure(
          `${name} was read twice, and ${key} differed: version ${one?.version} and ${other?.version}`,
        );
    }
  }

  /**
   * Checks that the version returned for a read as of `agoMs` ago includes no write that was called after that time.
   */
  readAgo(version: number, agoMs: number): void {
    // Log time may stall, but it never runs ahead by more than the clock drift. Wrong wall clocks can add false downtime.
    const latestMs = this.nowMs - agoMs + 5 + Math.ceil(agoMs * this.#clockDrift * 1.2) + this.#downtimeMs();
    for (const [made, calledMs] of this.#made)
      if (made <= version && calledMs > latestMs)
        throw new SimFailure(
          `a read as of ${agoMs} ms ago returned version ${version}, which includes a later write`,
        );
  }
}
