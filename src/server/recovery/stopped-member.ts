/** Recovery of the data directories of servers and monitors that are not running. The caller holds the directory's lock. */
import { NOTE_CHARS_MAX } from '../../api/backup-notes.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import type { Entry } from '../../replication/raft/types.ts';
import { decodeEntry } from '../../replication/replica/log/envelope.ts';
import { decodeCommand } from '../../state/commands.ts';
import { versionAfter } from '../../api/version-margin.ts';
import type { CrashRecord } from '../../common/crash-record.ts';
import { FatalRequestError } from '../../common/fatal-request.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import { NO_CONF } from '../../replication/raft/config.ts';
import type { EngineName } from '../../replication/replica/members/identity.ts';
import { foundingConf, Membership } from '../../replication/replica/members/membership.ts';
import {
  openDataDirectory,
  unappliedChanges,
  type OpenPart,
  type ReplicaSetup,
} from '../../replication/replica/open/open-data-directory.ts';
import { confOf } from '../../replication/replica/apply/log-replay.ts';
import {
  lastPosition,
  prepareState,
  unappliedEntries,
  type StoppedMember,
} from '../../replication/replica/recovery/new-cluster.ts';
import { prepareRecovery } from '../../replication/replica/recovery/recover-server.ts';
import { RequestGuard } from '../../state/fatal/request-guard.ts';
import { Skipper } from '../../state/fatal/skipper.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { openCrashRecord } from './crash-file.ts';
import {
  backupLocationOf,
  describeSurvivor,
  lastWriteIn,
  type Attempt,
  type RecoveryMode,
  type Survivor,
} from './survivor.ts';

type DataSetup<Machine extends StateMachine> = Omit<ReplicaSetup<Machine>, 'transport'>;
type Opened<Machine extends StateMachine> = StoppedMember<Machine> &
  DataSetup<Machine> & { readonly engine: EngineName };

export type StoppedServer = Opened<KvStateMachine>;

/** Opens a data directory for the duration of `use`. */
export async function withStoppedMember<Machine extends StateMachine, Result>(
  setup: DataSetup<Machine>,
  engine: EngineName,
  use: (member: Opened<Machine>) => Promise<Result>,
): Promise<Result> {
  const parts: OpenPart[] = [];
  try {
    const opened = openDataDirectory({ ...setup, onOpened: (part) => parts.unshift(part) }, engine);
    return await use({ ...setup, ...opened, engine });
  } finally {
    for (const part of parts) await new Promise((resolve) => part.close(resolve));
  }
}

export function describeStopped(server: StoppedServer): Survivor {
  const { initial, store, identity, engine } = server;
  const { index: lastIndex, term: lastTerm, stampMs: lastStampMs } = lastPosition(server);
  const conf =
    unappliedChanges(initial)
      .map(confOf)
      .findLast((each) => each !== null) ??
    new Membership(store).loadConf() ??
    (engine === 'raft' ? foundingConf(identity.foundingServers) : NO_CONF);
  const log = { ...initial.hardState, lastIndex, lastTerm, lastStampMs };
  let lastWrite: string | undefined;
  let location = backupLocationOf(server.machine);
  for (const entry of unappliedEntries(server)) {
    lastWrite = lastWriteIn([entry]) ?? lastWrite;
    location = backupLocationAfter(location, entry);
  }
  const { backupLocation: _saved, ...survivor } = describeSurvivor(server, log, conf, lastWrite);
  return { ...survivor, ...(location !== undefined && { backupLocation: location }) };
}

/** The state of a server that has crashed lacks what the backup has reported since the last checkpoint. */
function backupLocationAfter(before: string | undefined, { type, data }: Entry): string | undefined {
  const content = type === 'normal' ? decodeEntry(data) : null;
  return (content?.kind === 'proposals' ? content.proposals : []).reduce((location, proposal) => {
    // A large request is no note, and decoding it may be what crashes the server.
    const command = proposal.command.length > 4 * NOTE_CHARS_MAX ? null : decodeCommand(proposal.command);
    if (command?.command === 'note-archive') return command.index === 0 ? undefined : (location ?? '');
    return command?.command === 'note-backups' && command.topic === 'period'
      ? decodeUtf8(command.text)
      : location;
  }, before);
}

/**
 * Makes the server the only member of a new cluster, or finishes an interrupted attempt. A trial, or an attempt that fails at a
 * request, changes nothing. The caller must close the server afterwards. `record` lists the fatal requests, and receives
 * further ones.
 */
export async function recoverStopped(
  server: StoppedServer,
  mode: RecoveryMode,
  record: CrashRecord | null,
): Promise<Attempt> {
  const { machine, identity, clock, logger } = server;
  const changeMachine = (stampMs: number): void => {
    const nowMs = clock.wallMs();
    const lastMs = machine.epochMs === null ? nowMs : machine.epochMs + stampMs;
    machine.recover(versionAfter(machine.version, lastMs, nowMs), stampMs);
  };
  const positions = [
    ...((identity.isRecovering ? identity.recovery?.skips : null) ?? []),
    ...((mode === 'keep' ? null : record?.fatal.keys()) ?? []),
  ];
  const skipper = new Skipper(machine, positions, mode !== 'keep');
  const { apply } = new RequestGuard(machine, { record, skipper, triesAgain: record?.isImproved === true });
  const replaying = {
    machine: { apply, upgrade: machine.upgrade.bind(machine) },
    skipsFrom: skipper.firstIndex,
  };
  try {
    const finish = await prepareRecovery(server, replaying, changeMachine);
    const { report } = skipper;
    const skipped = report.skipped.map(({ position }) => position);
    // Without a request to skip, this would be a recovery for which the caller has not checked the quorum.
    if (mode === 'trial' || (mode === 'skip' && skipped.length === 0 && !identity.isRecovering))
      return { ...report, failure: null };
    await finish(skipped);
    const { clusterId, recovery } = identity;
    logger.warn(
      { clusterId, formerClusterId: recovery?.formerClusterId, ...(skipped.length > 0 && report) },
      'recovered: this server is now the only member of a new cluster',
    );
    return { ...report, failure: null };
  } catch (error) {
    if (!(error instanceof FatalRequestError)) throw error;
    return { ...skipper.report, failure: error.request };
  }
}

/** Applies the entries beyond the commit index too, but saves none of those. The caller must close the server afterwards. */
export function applyWholeLog(server: StoppedServer): Promise<void> {
  const { index, term } = lastPosition(server);
  const replaying = { machine: server.machine, skipsFrom: Infinity };
  // The caller reads the state with today's code.
  const upgrade = (stampMs: number): void => server.machine.upgrade(OLDEST_RELEASE, stampMs);
  return prepareState(server, { index: index + 1, term }, replaying, upgrade);
}

/** Like `recoverStopped`, with the crash record of the server's data directory. */
export async function attemptRecovery(server: StoppedServer, mode: RecoveryMode): Promise<Attempt> {
  const record = openCrashRecord(server.directory, server.identity);
  try {
    return await recoverStopped(server, mode, record);
  } finally {
    record.close();
  }
}
