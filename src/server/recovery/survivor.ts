import type { FatalRequest, SkipReport } from '../../common/fatal-request.ts';
import type { ConfState, Entry, MemberId } from '../../replication/raft/types.ts';
import type { Verdicts } from '../../replication/replica/integrity/verdicts.ts';
import type { Identity } from '../../replication/replica/members/identity.ts';
import type { FirstView } from '../../replication/replica/recovery/recover-monitor.ts';
import type { Core } from '../../replication/replica/engines/replica-engine.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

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
  /** The index and term of the last entry that is not just the start of a term. Absent if unknown. */
  readonly lastWrite?: string;
  /** The version of its applied state. */
  readonly version: number;
  /** Present if the cluster has a continuous backup, and empty if its location is unknown. */
  readonly backupLocation?: string;
  /** The cluster that this server's last recovery has replaced, if that skipped requests. */
  readonly skippedIn?: string;
  /** The outcome of the recovery or trial that this server ran when it last opened its data. */
  readonly attempt?: Attempt;
}

/** `keep` applies the whole log, and `skip` leaves out its fatal requests. `trial` only reports what `skip` would do. */
export type RecoveryMode = 'keep' | 'skip' | 'trial';

export interface Attempt extends SkipReport {
  /** The request at which it has stopped without changing anything, or null. */
  readonly failure: FatalRequest | null;
}

/** Each election appends an empty entry, so servers that cannot apply their logs still differ in those. */
export function lastWriteIn(newestFirst: Iterable<Entry>): string | undefined {
  for (const { index, term, data } of newestFirst) if (data.length > 0) return `${index}/${term}`;
  return undefined;
}

function* newestEntries(node: Pick<Core, 'firstIndex' | 'lastIndex' | 'entriesWithin'>): Iterable<Entry> {
  for (let index = node.lastIndex; index >= node.firstIndex; index--) {
    const [entry] = node.entriesWithin(index, 1, Infinity);
    if (entry === undefined) return;
    yield entry;
  }
}

interface SurvivorParts {
  readonly identity: Identity;
  readonly verdicts: Verdicts;
  readonly machine: Pick<KvStateMachine, 'epochMs' | 'release' | 'version' | 'archived' | 'backupReport'>;
}

type Log = Pick<Core, 'term' | 'lastIndex' | 'lastTerm' | 'lastStampMs' | 'commitIndex'>;

/** The location of the continuous backup, which is empty if it is unknown. Undefined if there is no such backup. */
export const backupLocationOf = ({ archived, backupReport }: SurvivorParts['machine']): string | undefined =>
  archived === null ? undefined : (backupReport?.period?.location ?? '');

export function describeSurvivor(
  { identity, verdicts, machine }: SurvivorParts,
  log: Log,
  conf: ConfState,
  lastWrite: string | undefined,
): Survivor {
  const { member, clusterId, incarnation: folder, recovery } = identity;
  const { term, lastIndex, lastTerm, lastStampMs, commitIndex } = log;
  const { epochMs, release } = machine;
  const backupLocation = backupLocationOf(machine);
  const awaitsMonitors = conf.voters.length === 0 && recovery?.term === term;
  return {
    ...{ member, clusterId, lastIndex, lastTerm, commitIndex, conf },
    version: machine.version,
    ...(backupLocation !== undefined && { backupLocation }),
    ...(verdicts.exclusion && { isExcluded: true }),
    ...(lastWrite !== undefined && { lastWrite }),
    ...(recovery?.isFinished === true && recovery.skips && { skippedIn: recovery.formerClusterId }),
    lastEntryAt: epochMs === null ? null : Math.round(epochMs + lastStampMs),
    firstView: awaitsMonitors ? { clusterId, release, number: term, server: member, folder } : null,
  };
}

export function describeRunningSurvivor(
  parts: SurvivorParts,
  node: Log & Pick<Core, 'firstIndex' | 'entriesWithin' | 'confStateAt'>,
  attempt: Attempt | null,
): Survivor {
  const conf = node.confStateAt(node.lastIndex);
  const survivor = describeSurvivor(parts, node, conf, lastWriteIn(newestEntries(node)));
  return { ...survivor, ...(attempt !== null && { attempt }) };
}
