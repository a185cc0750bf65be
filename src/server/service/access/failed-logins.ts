import type { Clock } from '../../../base/clock.ts';

export interface FailedLogin {
  /** Empty unless the credentials name an existing user. */
  readonly user: string;
  readonly address: string;
  readonly count: number;
}

/** Fewer failures are probably typing errors. */
const REPEATED = 5;
/** A series of failures ends after this time without one. */
const QUIET_MS = 120_000;
const TRACKED_MAX = 1_000;
const REPORTED_MAX = 5;

/** Finds the clients that keep failing to log in, such as an application with a revoked token. */
export class FailedLogins {
  readonly #clock: Clock;
  /** Ordered by the time of the last failure. */
  readonly #series = new Map<string, FailedLogin & { readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  record(user: string, address: string): void {
    const key = `${address} ${user}`;
    const atMs = this.#clock.monotonicMs();
    const last = this.#series.get(key);
    const count = last !== undefined && atMs - last.atMs < QUIET_MS ? last.count + 1 : 1;
    this.#series.delete(key);
    this.#series.set(key, { user, address, count, atMs });
    const [oldest = key] = this.#series.keys();
    if (this.#series.size > TRACKED_MAX) this.#series.delete(oldest);
  }

  /** The clients with the most failures first. */
  get repeated(): FailedLogin[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#series.values()]
      .filter(({ count, atMs }) => count >= REPEATED && nowMs - atMs < QUIET_MS)
      .toSorted((a, b) => b.count - a.count)
      .slice(0, REPORTED_MAX)
      .map(({ user, address, count }) => ({ user, address, count }));
  }
}
