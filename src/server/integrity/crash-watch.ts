import type { Clock } from '../../base/clock.ts';
import { FatalRequestError } from '../../common/fatal-request.ts';
import { whenCaughtUp } from '../../replication/replica/open/caught-up.ts';
import type { Identity } from '../../replication/replica/members/identity.ts';
import type { Replica } from '../../replication/replica/replica.ts';
import { RequestGuard } from '../../state/fatal/request-guard.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { openCrashRecord } from '../recovery/crash-file.ts';

interface WatchedServer {
  readonly replica: Replica<unknown>;
  readonly machine: KvStateMachine;
  readonly identity: Identity;
}

/**
 * After a crash, guards the requests that a server applies until it has caught up with its cluster. Its own log is no
 * bound, because a follower can apply an entry before it has stored it. Returns the function that records a clean stop.
 */
export function watchForCrashes(
  dataDirectory: string,
  { replica, machine, identity }: WatchedServer,
  clock: Clock,
): () => void {
  const record = openCrashRecord(dataDirectory, identity);
  if (!record.isAfterCrash) return () => record.close();
  const guard = new RequestGuard(machine, {
    record,
    triesAgain: record.isAfterGivingUp || record.isImproved,
  });
  replica.applier.machine = {
    apply(...command) {
      try {
        return guard.apply(...command);
      } catch (error) {
        if (error instanceof FatalRequestError) record.giveUp();
        throw error;
      }
    },
  };
  const cancel = whenCaughtUp({ replica, isBlank: false, clock }, () => {
    if (replica.damage.isQuarantined) return;
    replica.applier.machine = machine;
    machine.gate = null;
    record.clear();
  });
  return () => {
    cancel();
    record.close();
  };
}
