/** Decides which servers vote, for the entries with `voting` (docs/adr/0083-replicaof-joins-a-cluster.md). */
import { isSameEndpoints, type ServerEndpoints } from '../../net/server-address.ts';
import type { ConfChangeStep, MemberId } from '../../raft/types.ts';

/** After this long, a silent member counts as down. An election or a short stall takes less. */
export const DOWN_AFTER_MS = 3_000;
/** After this long, a silent member without a vote is removed, and a server that has not joined is no longer expected. */
export const REMOVE_AFTER_MS = 600_000;

/** A member, as the leader sees it. */
export interface ObservedMember {
  readonly member: MemberId;
  readonly isVoter: boolean;
  /** False if the policy must leave the member as it is. */
  readonly isManaged: boolean;
  /** False if the member must not get a vote, and gives up the one it has. */
  readonly isEligible: boolean;
  /** Whether it responds and has caught up. */
  readonly isReady: boolean;
  /** A new leader counts from its election. */
  readonly silentMs: number;
  readonly at: ServerEndpoints | null;
}

/** Whether witnesses can let one of two voters continue alone. They are `heard` if they are in contact, but not recorded yet. */
export type Witnessing = 'none' | 'heard' | 'present';

export type VoteDecision =
  | { readonly kind: 'change'; readonly steps: readonly ConfChangeStep[] }
  /** The leader must give up its vote, which one of these voters can arrange without an interruption. */
  | { readonly kind: 'hand-over'; readonly successors: readonly MemberId[] };

/** The number of voters for this many available servers. Two voters fail twice as often as one, so they need `replicasMin` or witnesses. */
export function voterCount(servers: number, replicasMin: number, hasWitnesses = false): number {
  const count = Math.min(servers, Math.max(3, 2 * replicasMin + 1));
  return count % 2 === 1 || (count === 2 && (replicasMin > 0 || hasWitnesses)) ? count : count - 1;
}

const isDown = ({ silentMs }: ObservedMember): boolean => silentMs >= DOWN_AFTER_MS;

const hasQuorum = (voters: readonly ObservedMember[]): boolean =>
  2 * voters.filter(({ isReady }) => isReady).length > voters.length;

const step = (type: ConfChangeStep['type'], { member }: ObservedMember): ConfChangeStep => ({ type, member });

const swap = (spare: ObservedMember, leaving: ObservedMember): VoteDecision => ({
  kind: 'change',
  steps: [step('add-voter', spare), step('add-learner', leaving)],
});

/** Null if none of the voters can lead. */
function handOver(voters: readonly ObservedMember[]): VoteDecision | null {
  const successors = voters.flatMap(({ member, isEligible, isReady }) =>
    isEligible && isReady ? member : [],
  );
  return successors.length === 0 ? null : { kind: 'hand-over', successors };
}

/** Returns the next change, or null if there is nothing to do. The configuration must not be joint. The `preferred` spare is to become the leader. */
export function decideVotes(
  members: readonly ObservedMember[],
  leader: MemberId,
  replicasMin: number,
  preferred: MemberId | null = null,
  witnessing: Witnessing = 'none',
): VoteDecision | null {
  const voters = members.filter(({ isVoter }) => isVoter);
  // Without the other voter, a change could not be committed, and would rule out a takeover.
  if (witnessing !== 'none' && voters.length === 2 && !hasQuorum(voters)) return null;
  const spares = members.filter((each) => !each.isVoter && each.isManaged && each.isEligible && each.isReady);
  const wanted = voterCount(voters.length + spares.length, replicasMin, witnessing === 'present');
  const candidate = spares.find(({ member }) => member === preferred);
  return (
    replacement(voters, candidate ?? spares[0], leader) ??
    promotion(voters, spares, wanted) ??
    demotion(voters, leader, witnessing, replicasMin) ??
    abdication(voters, leader) ??
    exchange(voters, candidate, leader) ??
    (hasQuorum(voters) ? removal(members) : null)
  );
}

function replacement(
  voters: readonly ObservedMember[],
  spare: ObservedMember | undefined,
  leader: MemberId,
): VoteDecision | null {
  const managed = voters.filter(({ isManaged }) => isManaged);
  const unwilling = managed.filter(({ isEligible }) => !isEligible);
  const leaving = managed.find(isDown) ?? unwilling.find(({ member }) => member !== leader) ?? unwilling[0];
  if (leaving === undefined || spare === undefined) return null;
  const staying = voters.filter((voter) => voter !== leaving);
  if (!hasQuorum([...staying, spare])) return null;
  return (leaving.member === leader ? handOver(staying) : null) ?? swap(spare, leaving);
}

/** A voter that must not vote keeps its vote for lack of a spare, and so can win an election. */
function abdication(voters: readonly ObservedMember[], leader: MemberId): VoteDecision | null {
  const isUnwilling = voters.some((each) => each.member === leader && each.isManaged && !each.isEligible);
  return isUnwilling ? handOver(voters) : null;
}

/** A sole voter gives up its own vote. */
function exchange(
  voters: readonly ObservedMember[],
  spare: ObservedMember | undefined,
  leader: MemberId,
): VoteDecision | null {
  const others = voters.filter(
    ({ isManaged, member }) => isManaged && (member !== leader || voters.length === 1),
  );
  const leaving = others.find(({ isReady }) => !isReady) ?? others.at(-1);
  if (spare === undefined || leaving === undefined) return null;
  return hasQuorum([...voters.filter((voter) => voter !== leaving), spare]) ? swap(spare, leaving) : null;
}

function promotion(
  voters: readonly ObservedMember[],
  spares: readonly ObservedMember[],
  wanted: number,
): VoteDecision | null {
  const promoted = spares.slice(0, Math.max(0, wanted - voters.length));
  if (promoted.length === 0 || !hasQuorum([...voters, ...promoted])) return null;
  return { kind: 'change', steps: promoted.map((spare) => step('add-voter', spare)) };
}

/** One of two voters gives up its vote if nothing asks for two, or with witnesses when it stops. */
function demotion(
  voters: readonly ObservedMember[],
  leader: MemberId,
  witnessing: Witnessing,
  replicasMin: number,
): VoteDecision | null {
  const own = voters.find(({ member }) => member === leader);
  const other = voters.find(({ member }) => member !== leader);
  const isSurplus = voterCount(2, replicasMin, witnessing !== 'none') === 1;
  if (witnessing === 'none' && !isSurplus) return null;
  if (voters.length !== 2 || own === undefined || other?.isReady !== true) return null;
  if (!own.isManaged || !other.isManaged) return null;
  // The leader abdicates instead.
  if (!own.isEligible && other.isEligible) return null;
  const isLeaving = (own.isEligible && !other.isEligible) || isSurplus;
  return isLeaving ? { kind: 'change', steps: [step('add-learner', other)] } : null;
}

/** A container that has lost its data returns at the same address under a new id. */
function removal(members: readonly ObservedMember[]): VoteDecision | null {
  const isSucceeded = ({ at }: ObservedMember): boolean =>
    at !== null &&
    members.some((other) => other.isReady && other.at !== null && isSameEndpoints(other.at, at));
  const gone = members.find(
    (each) =>
      each.isManaged &&
      !each.isVoter &&
      isDown(each) &&
      (each.silentMs >= REMOVE_AFTER_MS || isSucceeded(each)),
  );
  return gone === undefined ? null : { kind: 'change', steps: [step('remove', gone)] };
}
