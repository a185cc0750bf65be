import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import { serverOf, type MemberId } from '../../replication/raft/types.ts';
import type { Verdicts } from '../../replication/replica/integrity/verdicts.ts';
import { isLaterIncarnation } from '../../replication/replica/members/membership.ts';
import { HAS_SPACE_AGAIN, OLD_COPIES_TAKE_SPACE } from '../status/subsystems/space.ts';
import type { IntegrityReport } from './report.ts';

export interface DamagedServer {
  readonly serverId: number;
  readonly address: Pick<ServerEndpoints, 'host' | 'logPort'>;
  /** Null if the identity file is what is damaged. */
  readonly identity: { readonly member: MemberId; readonly clusterId: string } | null;
  /** Set if the damage is a fatal request, to the index of its entry. */
  readonly fatalIndex?: number | undefined;
}

const MIB = 1024 * 1024;

export const IS_CLONE = 'it is a clone, and a rebuild would displace the original';

export const LOG_HAS_ENTRY =
  'the others would send it the same entry again, until they have compacted their logs';

/** Why only an operator can decide to rebuild a server with these verdicts, or an empty string. */
export function verdictObstacle({ exclusion }: Verdicts): string {
  if (exclusion?.kind === 'cloned') return IS_CLONE;
  return exclusion?.kind === 'diverged' ? 'a rebuild could discard the only copy of acknowledged writes' : '';
}

/**
 * Why a damaged server must keep its data for now, or an empty string if it can be rebuilt. A server reports itself as
 * damaged before it asks the others, so two servers cannot each count on the other. Among servers that have stopped at a
 * fatal request, each counts only on those with higher ids.
 */
export function repairObstacle(own: DamagedServer, others: readonly IntegrityReport[]): string {
  const leader = others.find(({ isLeader, isSound }) => isLeader && isSound);
  if (leader === undefined) return 'no undamaged server in the configuration is the leader';
  const { clusterId } = leader;
  if ((own.identity?.clusterId || clusterId) !== clusterId)
    return 'the other servers belong to another cluster';
  if (!isCurrentMember(own, leader)) return 'this server has been removed, or is being replaced or moved';
  const { fatalIndex, serverId } = own;
  const canVote = ({ isSound, isStopped, member }: IntegrityReport): boolean =>
    isSound || (fatalIndex !== undefined && isStopped === true && serverOf(member) > serverId);
  const sound = others.filter(
    (other) =>
      canVote(other) &&
      other.clusterId === clusterId &&
      other.voters.includes(other.member) &&
      leader.voters.includes(other.member),
  );
  if (sound.length < leader.quorum)
    return `it needs ${leader.quorum} other voters that are undamaged, up to date and not out of disk space, and has found ${sound.length}`;
  const hasEntry = ({ isSound, firstIndex }: IntegrityReport): boolean =>
    isSound && firstIndex <= (fatalIndex ?? 0);
  return sound.some(hasEntry) ? LOG_HAS_ENTRY : '';
}

/** Discarding less than this would not help, and a server that has only just been rebuilt would be rebuilt again and again. */
const DISCARDED_BYTES_MIN = MIB;
/** The space that a server needs besides its state. */
const WORKING_BYTES = 4 * MIB;
/** With this multiple of the leader's state free, the next snapshot fits however its pages are filled. */
const AMPLE_SHARE = 2;

export interface DiscardableSpace {
  readonly freeBytes: number;
  /** What the server can free by itself. */
  readonly discardedBytes: number;
  /** The data that `--rebuild` has moved aside. Only an operator deletes it, because it can hold writes that no other server has. */
  readonly keptBytes: number;
}

/** Why discarding a lagging server's data is of no use for the leader's snapshot, or an empty string. */
export function discardObstacle(
  { freeBytes, discardedBytes, keptBytes }: DiscardableSpace,
  { stateBytes }: Pick<IntegrityReport, 'stateBytes'>,
): string {
  if (freeBytes >= AMPLE_SHARE * stateBytes + WORKING_BYTES) return HAS_SPACE_AGAIN;
  const missing = stateBytes + WORKING_BYTES - freeBytes - discardedBytes;
  if (missing > keptBytes)
    return `even one copy of the data needs ${Math.ceil((missing - keptBytes) / MIB)} MiB more disk space`;
  if (missing <= 0 && discardedBytes >= DISCARDED_BYTES_MIN) return '';
  return keptBytes > 0 ? OLD_COPIES_TAKE_SPACE : 'it has no data to discard, and needs more disk space';
}

/**
 * Why a lagging server must keep its data for now, or an empty string. `responding` are the reports of all other servers, and `serving`
 * those that have also passed a read barrier, which a busy server can miss. Only these can allow a discard, but any can rule it out.
 */
export function catchUpObstacle(
  own: DamagedServer,
  space: DiscardableSpace,
  responding: readonly IntegrityReport[],
  serving: readonly IntegrityReport[],
): string {
  const leads = ({ isLeader }: IntegrityReport): boolean => isLeader;
  const [confirmed, leader] = [serving.find(leads), responding.find(leads)];
  if (confirmed !== undefined) return discardObstacle(space, confirmed) || repairObstacle(own, serving);
  if (leader === undefined) return repairObstacle(own, serving);
  return discardObstacle(space, leader) || 'the leader has not confirmed in time that it has a quorum';
}

/** A rebuild would bring a removed server back, or displace the server's newer incarnation. */
function isCurrentMember({ serverId, address, identity }: DamagedServer, leader: IntegrityReport): boolean {
  const incarnations = leader.members.filter((member) => serverOf(member) === serverId);
  const isReplaced =
    identity !== null && incarnations.some((each) => isLaterIncarnation(each, identity.member));
  const recorded = leader.addresses.find(({ id }) => id === serverId);
  const { host, logPort } = recorded?.to ?? recorded?.at ?? address;
  return incarnations.length > 0 && !isReplaced && host === address.host && logPort === address.logPort;
}
