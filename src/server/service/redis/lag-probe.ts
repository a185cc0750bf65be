import type { Clock, Timer } from '../../../base/clock.ts';
import type { LeaderView } from '../../../replication/replica/time/leader-contact.ts';
import type { Replicator } from '../../../replication/replica/replicator.ts';

/** The pause between two read barriers, and the time that each can take, in election timeouts. */
const PAUSE_TIMEOUTS = 2;
const LAG_TIMEOUTS_MAX = 4;

export interface ProbedReplica extends Pick<Replicator<unknown>, 'readBarrier'> {
  readonly leaderContact: Pick<LeaderView, 'electionTimeoutMs'>;
}

/**
 * Calls `onLagging` whenever this server fails to catch up with the cluster in time, until it is cancelled. It uses read barriers,
 * because a follower whose log accepts no entries still gets heartbeats, and their commit index does not exceed its log.
 */
export function probeLag(replica: ProbedReplica, clock: Clock, onLagging: () => void): Timer {
  const { electionTimeoutMs } = replica.leaderContact;
  let isCancelled = false;
  const schedule = (): Timer => clock.setTimer(PAUSE_TIMEOUTS * electionTimeoutMs, probe);
  const probe = (): void =>
    replica.readBarrier(clock.monotonicMs() + LAG_TIMEOUTS_MAX * electionTimeoutMs, ({ ok }) => {
      if (isCancelled) return;
      timer = schedule();
      if (!ok) onLagging();
    });
  let timer = schedule();
  return {
    cancel(): void {
      isCancelled = true;
      timer.cancel();
    },
  };
}
