/** Reports the progress of a load in the server's log and in INFO. */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { Fields } from '../../server/protocols/redis/cluster-view.ts';

const LOGGED_EVERY_MS = 5_000;

export class LoadProgress {
  readonly reporter: Reporter;
  readonly #clock: Clock;
  readonly #startMs: number;
  #bytes = { done: 0, total: 0 };

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#startMs = clock.wallMs();
    this.reporter = {
      info: (message) => logger.info({}, message),
      notice: (message) => logger.info({}, message),
      warn: (message) => logger.warn({}, message),
      progress: (what, unit) => {
        let loggedMs = clock.monotonicMs();
        const update = (done: number, total: number): void => {
          this.#bytes = { done, total };
          if (clock.monotonicMs() - loggedMs < LOGGED_EVERY_MS) return;
          loggedMs = clock.monotonicMs();
          logger.info({}, `${what}: ${done} of ${total} ${unit}`);
        };
        return { update, end: () => undefined };
      },
    };
  }

  /** As in Redis, the estimate is one second until there is a rate. */
  get info(): Fields {
    const { done, total } = this.#bytes;
    const seconds = (this.#clock.wallMs() - this.#startMs) / 1_000;
    return {
      loading: 1,
      loading_start_time: Math.floor(this.#startMs / 1_000),
      loading_total_bytes: total,
      loading_loaded_bytes: done,
      loading_loaded_perc: ((100 * done) / Math.max(1, total)).toFixed(2),
      loading_eta_seconds: done === 0 ? 1 : Math.ceil((seconds * (total - done)) / done),
    };
  }
}
