import type { Clock } from '../../../base/clock.ts';
import type { Replica } from '../replica.ts';

interface StartingServer {
  readonly replica: Pick<Replica<unknown>, 'leaderServer' | 'readBarrier'> & {
    status(): { readonly commitIndex: number; readonly lastApplied: number };
  };
  /** True if the server starts without data under its original identity, so that its cluster is new too. */
  readonly isBlank: boolean;
  readonly clock: Clock;
}

const POLL_MS = 200;
const BARRIER_MS_MAX = 10_000;

/** Calls `done` once a starting server has applied what its cluster has committed. Returns a function that cancels the wait. */
export function whenCaughtUp({ replica, isBlank, clock }: StartingServer, done: () => void): () => void {
  let isCancelled = false;
  const retry = (): void => void (timer = clock.setTimer(POLL_MS, check));
  const check = (): void => {
    if (replica.leaderServer() === null) return retry();
    // A new cluster needs no read barrier, which would appear in its metrics as a request.
    if (isBlank) {
      const { commitIndex, lastApplied } = replica.status();
      return commitIndex > 0 && lastApplied >= commitIndex ? done() : retry();
    }
    replica.readBarrier(clock.monotonicMs() + BARRIER_MS_MAX, ({ ok }) => {
      if (!isCancelled) (ok ? done : retry)();
    });
  };
  let timer = clock.setTimer(POLL_MS, check);
  return () => {
    isCancelled = true;
    timer.cancel();
  };
}
