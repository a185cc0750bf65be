/** What a continuous backup reads from a server: snapshots of the whole state, and the committed log. */
import type { RpcLogPage, RpcSnapshot } from '../../api/rpc/rpc-replies.ts';
import { KvraftError } from '../../common/errors.ts';
import { needFor, releaseDraftOf, releaseOf, supports } from '../../common/releases.ts';
import { StateExport, type LogPage } from '../../replication/replica/log/log-export.ts';
import type { HoldOutcome } from '../../replication/replica/replicator.ts';
import { StateBackup } from '../../state/backup/backup.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

export interface ArchiveSnapshot {
  readonly facts: Omit<RpcSnapshot, 'backup'>;
  readonly state: StateExport;
}

/** A restore to a clock time needs the cluster's wall clock. */
const withoutClock = ({ release }: KvStateMachine): KvraftError =>
  supports(release, 'continuousBackups')
    ? new KvraftError('OVERLOADED', 'the cluster has not set its clock yet', { retryable: true })
    : new KvraftError(
        'UNSUPPORTED_VERSION',
        `continuous backups need cluster version ${releaseOf('continuousBackups')}, but it is ${release}: finish the upgrade`,
      );

/** Throws if the state cannot be backed up. */
export function archiveSnapshot(
  machine: KvStateMachine,
  { state, stampMs }: Extract<HoldOutcome, { ok: true }>,
): ArchiveSnapshot {
  const { version, wallTimeMs: timeMs } = new StateBackup(state, stampMs).facts;
  if (timeMs === undefined) throw withoutClock(machine);
  const facts = { ...state.position, version, timeMs, ...releaseDraftOf(needFor(machine.release)) };
  return { facts, state: new StateExport(state) };
}

/** Describes a page that was just read, behind a read barrier with the log time `barrierMs`. */
export function archivePage(
  machine: KvStateMachine,
  { entries, last: { index, term, stampMs }, isLast }: LogPage,
  barrierMs: number,
): RpcLogPage | KvraftError {
  const { epochMs, release, version } = machine;
  if (epochMs === null || !supports(release, 'continuousBackups')) return withoutClock(machine);
  const timeMs = Math.floor(epochMs + Math.max(stampMs, isLast ? barrierMs : 0));
  return { entries, index, term, timeMs, state: isLast ? { version, hash: machine.stateHash() } : null };
}
