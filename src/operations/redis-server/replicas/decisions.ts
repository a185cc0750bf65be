/** What a server does about the one at its `replicaof` address (docs/adr/0083-replicaof-joins-a-cluster.md). */

/** How long a server that has started without data delays data commands, so that its former replicas can claim it. */
export const CLAIM_DELAY_MS = 1_500;
const CLAIM_DELAY_MS_MAX = 5_000;
export const CONTACT_EVERY_MS = 200;
/** A cluster that has had keys for longer is probably meant to replace the old one, of which a replica was forgotten. */
export const CLAIMABLE_MS = 600_000;
/** A survivor waits this long for the claims of members that have joined while it was down. */
export const RECOVERY_DELAY_MS = 1_000;

/** One of two voters waits this long for the other before it accepts a new server instead. */
export const PARTNER_MS_MAX = 5_000;

/** A machine on which the start has taken longer also needs longer to check a replica's password. */
export const claimDelayMs = (startMs: number): number =>
  Math.min(Math.max(CLAIM_DELAY_MS, startMs), CLAIM_DELAY_MS_MAX);

/** `waiting`: its cluster is only a placeholder. `joining`: it does not have the state of its cluster yet. */
export type Stage = 'alone' | 'waiting' | 'joining' | 'member';

/** What one server reports to another. */
export interface Standing {
  readonly stage: Stage;
  readonly serverId: number;
  readonly clusterId: string;
  /** The clusters whose members must follow it: those that it has abandoned, recovered from, or replaced by a load. */
  readonly replaces: readonly string[];
  /** The time since it has founded its cluster. Null if another server has, or the time is unknown. */
  readonly ageMs: number | null;
  /** Whether its cluster has never had a key. */
  readonly isUnused: boolean;
}

export interface OwnStanding extends Pick<Standing, 'stage' | 'serverId' | 'clusterId' | 'replaces'> {
  /** The member that it has last found at its present `replicaof` address, or null. */
  readonly metServer: number | null;
  /** The ids of all members, with its own. */
  readonly members: readonly number[];
  readonly hasLeader: boolean;
}

/**
 * `join`: ask for an invitation. `stay`: exchange addresses. `follow`: give up the own data, and then join. `claim`: send an
 * invitation. `report`: the other server has a cluster of its own, and nothing changes.
 */
export type Step = 'wait' | 'join' | 'stay' | 'follow' | 'claim' | 'report';

export const isClaimable = ({ stage, ageMs, isUnused }: Standing): boolean =>
  stage === 'waiting' || (ageMs !== null && (isUnused || ageMs <= CLAIMABLE_MS));

export function stepFor(own: OwnStanding, other: Standing): Step {
  if (own.stage === 'waiting') return other.stage === 'alone' || other.stage === 'member' ? 'join' : 'wait';
  if (other.clusterId === own.clusterId) return 'stay';
  if (other.replaces.includes(own.clusterId)) return 'follow';
  // A server without the state has nothing to protect, and cannot speak for its cluster.
  if (own.stage === 'joining') return other.stage === 'waiting' ? 'wait' : 'follow';
  if (own.replaces.includes(other.clusterId)) return 'claim';
  if (own.metServer !== null && isClaimable(other)) return 'claim';
  return other.stage === 'waiting' ? 'wait' : 'report';
}

/** Whether a server gives up its cluster for the one that invites it. */
export const yieldsTo = (own: Standing, claimant: Pick<Standing, 'clusterId' | 'replaces'>): boolean =>
  claimant.clusterId !== own.clusterId &&
  !own.replaces.includes(claimant.clusterId) &&
  (isClaimable(own) || claimant.replaces.includes(own.clusterId));

/** A claim that the other server has accepted. */
export interface Claim {
  readonly forMs: number;
  /** How many members have claimed it. */
  readonly claimants: number;
}

/** Whether a server has the only copy that is left, and so becomes the only voter. With more members, two could conclude that. */
export const recoversAlone = ({ members, metServer, hasLeader }: OwnStanding, claim: Claim): boolean =>
  !hasLeader &&
  members.length === 2 &&
  members.some((member) => member === metServer) &&
  claim.claimants === 1 &&
  claim.forMs >= RECOVERY_DELAY_MS;

/**
 * Whether one of two voters gives up the other for a new server. It has every acknowledged write, and `min-replicas-to-write` keeps
 * each of the two from acknowledging another alone.
 */
export const recoversForNewcomer = (
  { members, serverId }: Pick<OwnStanding, 'members' | 'serverId'>,
  voters: readonly number[],
  leaderlessMs: number,
): boolean =>
  members.length === 2 && voters.length === 2 && voters.includes(serverId) && leaderlessMs >= PARTNER_MS_MAX;

/** Whether a server refuses reads as well as writes, because it can be the empty successor of one that had replicas. */
export const awaitsReplicas = (
  own: Pick<Standing, 'isUnused'>,
  replicasMin: number,
  replicas: number,
): boolean => own.isUnused && replicas < replicasMin;
