import type { Problem } from '../../api/http/problems.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { OnException } from '../../common/guard.ts';

const SAMPLE_EVERY_MS = 5_000;
/** Twice the longest scrape interval at which Prometheus does not consider a series stale. */
const UNREAD_MS_MAX = 10 * 60_000;

/** Finds the cluster's problems in the background while metrics are being scraped, so that a scrape waits for no peer. */
export class ProblemSampler {
  readonly #clock: Clock;
  readonly #find: () => Promise<readonly Problem[]>;
  readonly #onException: OnException;
  #problems: readonly Problem[] = [];
  #readMs = 0;
  /** Null while nothing is sampled. */
  #timer: Timer | null = null;
  #isStopped = false;

  constructor(clock: Clock, find: () => Promise<readonly Problem[]>, onException: OnException) {
    this.#clock = clock;
    this.#find = find;
    this.#onException = onException;
  }

  /** Returns the last sample. The first call starts the sampling, and returns no problems. */
  read(): readonly Problem[] {
    this.#readMs = this.#clock.monotonicMs();
    if (this.#timer === null && !this.#isStopped) this.#timer = this.#clock.setTimer(0, this.#sample);
    return this.#problems;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  readonly #sample = (): void => {
    if (this.#clock.monotonicMs() - this.#readMs > UNREAD_MS_MAX) {
      this.#timer = null;
      this.#problems = [];
      return;
    }
    this.#timer = this.#clock.setTimer(SAMPLE_EVERY_MS, this.#sample);
    this.#find().then((problems) => (this.#problems = problems), this.#onException);
  };
}
