/** What a volume remembers of its server's role, and the changes of role that need a stopped server (docs/adr/0089-roles.md). */
import type { FailureLog } from '../../../common/failure-log.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { MemberRecord } from '../../../server/members/replicaof/member-record.ts';
import type { ReplicationSettings } from '../settings.ts';
import type { Volume } from '../volume.ts';

/** Call this once for each process. An edit of the directive replaces what a command has said. */
export function applyToldRole({ member }: Volume, replication: ReplicationSettings): void {
  const { stage, invitation, follows } = member;
  const hasFoundCluster = (stage !== 'waiting' && stage !== 'alone') || (invitation ?? follows) !== undefined;
  // As in Redis, a restart undoes a REPLICAOF that has led to no cluster. Its address can be gone, and an operator would not correct it.
  if (replication.replicaof === '' && !hasFoundCluster) return;
  if (member.told !== undefined && (member.replicaof ?? '') === replication.replicaof)
    replication.primary = member.told.primary;
}

/** The fields of a record in which the role in effect outlasts a restart. */
export function roleFields({ replicaof, primary }: ReplicationSettings): Partial<MemberRecord> {
  const isAsConfigured = (primary === null ? '' : addressText(primary)) === replicaof;
  return { replicaof: replicaof || undefined, told: isAsConfigured ? undefined : { primary } };
}

/** Whether a member has lost its `replicaof`. That can mean a promotion, or a copy that is to go its own way. */
export const isUndecided = ({ stage, replicaof }: MemberRecord, replication: ReplicationSettings): boolean =>
  stage !== 'alone' && replicaof !== undefined && replication.replicaof === '';

export function reportToldRole(
  { told }: Partial<MemberRecord>,
  { replicaof, primary }: ReplicationSettings,
  logger: FailureLog,
): void {
  if (told === undefined || replicaof === '') return logger.applied('replicaof');
  const cause = primary === null ? 'made this server a primary' : `named ${addressText(primary)}`;
  logger.ignoring(
    'replicaof',
    `ignoring replicaof ${replicaof} until that directive changes, because a command has ${cause}`,
  );
}

/** For a single server that becomes a replica. If Redis's files have all its data, they count as those of a new replica. */
export function fallBackOnFiles(volume: Volume): void {
  if (!volume.has('unchanged') || volume.record.files.length === 0) return;
  volume.updateRecord({ files: [], version: null, isWriteBack: false });
  volume.updateMember({ stage: 'leaving' });
}

/** Makes the next run found a cluster of its own from Redis's files, and move the member's data aside. */
export function startOver(volume: Volume, replication: ReplicationSettings): void {
  const leaving = { stage: 'leaving', invitation: undefined, follows: undefined } as const;
  volume.updateMember({ ...leaving, ...roleFields({ ...replication, primary: null }) });
  replication.primary = null;
}
