import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Replicator } from '../../replication/replica/replicator.ts';
import type { LeaderView } from '../service/kv-service.ts';

/** The time in which a health check responds. Probes usually give up after one second. */
export const PROBE_MS_MAX = 900;
/** How long the outcome of a read stands in for later ones. It exceeds the usual intervals of probes. */
const REMEMBERED_MS_MAX = 40_000;

interface ProbeParts {
  readonly replicator: Pick<Replicator<unknown>, 'readBarrier'>;
  readonly clock: Clock;
  readonly service: { readonly leader: Pick<LeaderView, 'isKnown' | 'allowanceMs'> };
}

/**
 * Checks that this server completes linearizable reads. On a slow disk, a read can take longer than a probe waits. The
 * check then reports the outcome of the last read that has ended, so that a slow server stays ready.
 */
export class ReadProbe {
  readonly #parts: ProbeParts;
  #lastError: KvraftError | null = null;
  #lastMs = -Infinity;

  constructor(parts: ProbeParts) {
    this.#parts = parts;
  }

  check(done: (error: KvraftError | null) => void): void {
    const { replicator, clock, service } = this.#parts;
    const allowanceMs = service.leader.isKnown ? service.leader.allowanceMs : 0;
    let isReported = false;
    const report = (): void => {
      if (isReported) return;
      isReported = true;
      const isRecent = clock.monotonicMs() - this.#lastMs <= REMEMBERED_MS_MAX;
      done(isRecent ? this.#lastError : new KvraftError('TIMEOUT', 'no read has completed recently'));
    };
    const timer = allowanceMs > 0 ? clock.setTimer(PROBE_MS_MAX, report) : null;
    replicator.readBarrier(clock.monotonicMs() + PROBE_MS_MAX + allowanceMs, (outcome) => {
      this.#lastError = outcome.ok ? null : outcome.error;
      // Until its stack is formatted, an error keeps the objects in it alive, such as the requests that failed with it.
      void this.#lastError?.stack;
      this.#lastMs = clock.monotonicMs();
      timer?.cancel();
      report();
    });
  }
}
