/** What a volume remembers of replication. A server that has never had a replica or a `replicaof` has no record. */
import type { Logger } from '../../../base/logger.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import type { SettingsReport } from '../../protocols/redis/replication.ts';
import type { ServerAt } from '../announcing.ts';
import type { NewIncarnation } from '../join.ts';
import type { Admission } from '../joiner/admission.ts';
import type { Stage } from '../joiner/standing.ts';
import type { Invitation } from './messages.ts';

export interface MemberRecord {
  /** `leaving`: the data is about to be moved aside. */
  readonly stage: Stage | 'leaving';
  readonly serverId: number;
  /** The cluster of a member. */
  readonly clusterId?: string | undefined;
  /** Its last address on this machine. */
  readonly host?: string | undefined;
  /** The clusters that a load has replaced, here or on the server that has invited this one. */
  readonly replaces: readonly string[];
  /** Until it has joined. */
  readonly invitation?: Invitation | undefined;
  /** Until it has joined: the server for whose cluster it has given up its own. */
  readonly follows?: Endpoint | undefined;
  /** While it is joining: its identity, and the members. */
  readonly joins?: NewIncarnation | undefined;
  readonly addresses?: readonly ServerAt[] | undefined;
  /** The member that it has last found at a `replicaof` address. */
  readonly met?: { readonly address: string; readonly serverId: number } | undefined;
  /** The settings with which it has joined, or which it has last applied. */
  readonly settings?: SettingsReport['digests'] | undefined;
  /** A digest of its own users and command names, while the cluster has the same. */
  readonly sharedRules?: string | undefined;
  /** Identifies the passwords with which a server could have got the present secret and token. */
  readonly keyPasswords?: { readonly keyId: string; readonly passwords: readonly string[] } | undefined;
  /** Whether its primary takes the cluster secret from a variable. */
  readonly hasFixedSecret?: true | undefined;
  /** How long a primary waits before it next takes the leadership back. */
  readonly returnWaitMs?: number | undefined;
  /** The address of its last `replicaof` directive. A member keeps it until the removal of that directive has been explained. */
  readonly replicaof?: string | undefined;
  /** What REPLICAOF has put in the place of that directive, or of its absence. */
  readonly told?: { readonly primary: Endpoint | null } | undefined;
}

/** The volume of one server. Each change is durable when it returns. */
export interface MemberVolume {
  readonly member: MemberRecord;
  /** Whether it has the data of a cluster, and not only that of a placeholder or an incomplete load. */
  readonly isLoaded: boolean;
  readonly loaded: Invitation['loaded'];
  updateMember(fields: Partial<MemberRecord>): void;
  /** The server must be stopped for the following. If it `keeps` the data, this returns its new path. */
  clearData(keeps: boolean): string | null;
  /** Stores what the members of a cluster have in common. */
  adopt(invitation: Invitation): void;
  /** Makes the next start of a volume without data a first one, with a new secret and token. */
  forgetCluster(): void;
}

const NO_MEMBER = {
  keyPasswords: undefined,
  hasFixedSecret: undefined,
  clusterId: undefined,
  joins: undefined,
  addresses: undefined,
} as const;

/** Precedes every start. Like the other changes here, it can be repeated after a crash. */
export function prepareVolume(volume: MemberVolume, hasPrimary: boolean, logger: Logger): void {
  const { stage, invitation, follows } = volume.member;
  const isEmpty = hasPrimary && stage !== 'joining' && !volume.isLoaded;
  if (stage !== 'leaving' && stage !== 'waiting' && !isEmpty) return;
  const path = volume.clearData(stage === 'leaving');
  if (path !== null) logger.warn({}, `this server's earlier data is now in ${path}`);
  if (hasPrimary || invitation !== undefined || follows !== undefined) {
    logger.info(
      {},
      'starting an empty cluster of one, which only answers probes until this server has joined the real one',
    );
    return volume.updateMember({ ...NO_MEMBER, stage: 'waiting' });
  }
  // Without its `replicaof`, a server that has never joined is a primary.
  volume.forgetCluster();
  volume.updateMember({
    ...NO_MEMBER,
    stage: 'alone',
    host: undefined,
    met: undefined,
    replaces: [],
  });
}

/** Replaces the placeholder with the identity that a cluster expects. */
export function prepareToJoin(volume: MemberVolume, invitation: Invitation, admission: Admission): void {
  const { clusterId } = admission.joins;
  volume.clearData(false);
  volume.adopt(invitation);
  const replaces = invitation.replaces.filter((id) => id !== clusterId);
  volume.updateMember({ ...admission, stage: 'joining', clusterId, replaces });
}

/** Call this when a load is complete. The members of the cluster that it replaces stop serving once they meet this server. */
export function recordReplacement(volume: MemberVolume): void {
  const { stage, clusterId, replaces } = volume.member;
  if (stage === 'member' && clusterId !== undefined)
    volume.updateMember({ replaces: [...new Set([...replaces, clusterId])] });
}
