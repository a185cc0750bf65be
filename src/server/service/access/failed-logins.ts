import type { Clock } from '../../../base/clock.ts';
import { counted } from '../../../base/counted.ts';
import type { Logger } from '../../../base/logger.ts';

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
/** The minimum time between two log lines about one client, and between any two. */
const CLIENT_LOG_INTERVAL_MS = 60_000;
const LOG_INTERVAL_MS = 1_000;

/** For example: `5 logins of user "app" from ::1`. */
export function describeLogins({ user, address, count }: FailedLogin): string {
  const who = user === '' ? 'with an unknown user or token' : `of user ${JSON.stringify(user)}`;
  return `${counted(count, 'login')} ${who}${address && ` from ${address}`}`;
}

/** Finds the clients that keep failing to log in, such as an application with a revoked token. */
export class FailedLogins {
  readonly #clock: Clock;
  readonly #logger: Logger;
  #loggedMs = -Infinity;
  /** Ordered by the time of the last failure. */
  readonly #series = new Map<string, FailedLogin & { readonly atMs: number; loggedMs: number }>();

  constructor(clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#clock = clock;
  }

  record(user: string, address: string): void {
    const key = `${address} ${user}`;
    const atMs = this.#clock.monotonicMs();
    const last = this.#series.get(key);
    const count = last !== undefined && atMs - last.atMs < QUIET_MS ? last.count + 1 : 1;
    this.#series.delete(key);
    const series = { user, address, count, atMs, loggedMs: last?.loggedMs ?? -Infinity };
    this.#series.set(key, series);
    const [oldest = key] = this.#series.keys();
    if (this.#series.size > TRACKED_MAX) this.#series.delete(oldest);
    if (atMs - series.loggedMs < CLIENT_LOG_INTERVAL_MS || atMs - this.#loggedMs < LOG_INTERVAL_MS) return;
    this.#loggedMs = series.loggedMs = atMs;
    this.#logger.warn({ user, remote: address, failures: count }, `refused ${describeLogins(series)}`);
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
