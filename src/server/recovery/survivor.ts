import type { ConfState, MemberId } from '../../replication/raft/types.ts';
import type { Verdicts } from '../../replication/replica/integrity/verdicts.ts';
import type { Identity } from '../../replication/replica/members/identity.ts';
import type { FirstView } from '../../replication/replica/recovery/recover-monitor.ts';
import type { Core } from '../../replication/replica/replica-engine.ts';
import type { KvStateMachine } from '../../state/machine.ts';

/** What `kvraft recover` needs to know about a server's data. This is the response to the LogPort request `survivor`. */
export interface Survivor {
  readonly member: MemberId;
  readonly clusterId: string;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly commitIndex: number;
  /** When the last entry was written, as Unix time in milliseconds, or null if the cluster has no wall clock. */
  readonly lastEntryAt: number | null;
  /** The latest configuration in the log. It has no members under the primary-backup engine. */
  readonly conf: ConfState;
  /** Set while a recovered server of the primary-backup engine waits for its monitors. */
  readonly firstView: FirstView | null;
  /** Set if the server distrusts its log, and so counts towards no quorum. */
  readonly isExcluded?: true;
}

interface SurvivorParts {
  readonly identity: Identity;
  readonly verdicts: Verdicts;
  readonly machine: Pick<KvStateMachine, 'epochMs' | 'release'>;
}

type Log = Pick<Core, 'term' | 'lastIndex' | 'lastTerm' | 'lastStampMs' | 'commitIndex'>;

export function describeSurvivor(
  { identity, verdicts, machine }: SurvivorParts,
  log: Log,
  conf: ConfState,
): Survivor {
  const { member, clusterId, incarnation: folder } = identity;
  const { term, lastIndex, lastTerm, lastStampMs, commitIndex } = log;
  const { epochMs, release } = machine;
  const awaitsMonitors = conf.voters.length === 0 && identity.recovery?.term === term;
  return {
    ...{ member, clusterId, lastIndex, lastTerm, commitIndex, conf },
    ...(verdicts.exclusion && { isExcluded: true }),
    lastEntryAt: epochMs === null ? null : Math.round(epochMs + lastStampMs),
    firstView: awaitsMonitors ? { clusterId, release, number: term, server: member, folder } : null,
  };
}
