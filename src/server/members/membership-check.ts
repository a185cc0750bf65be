import type { Timer } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { serverOf } from '../../replication/raft/types.ts';
import type { ServerStatus } from '../status/status.ts';
import { statusesOf } from '../peers/admin-client.ts';
import { withoutSuperseded } from '../recovery/superseded.ts';

/** What a server without a leader can infer about its own membership from the status of the others. */
export type MembershipState =
  /** The cluster has never had a server with this id. */
  | { readonly kind: 'new'; readonly clusterId: string }
  /** The server was a member and has been removed. */
  | { readonly kind: 'removed' }
  /** The server is a member, is about to become one, or the responses are inconclusive. */
  | { readonly kind: 'unclear' };

const UNCLEAR: MembershipState = { kind: 'unclear' };

/** The `waiting` status of a removed member. */
export const REMOVED = 'to be stopped: it was removed from the cluster';

type OwnStatus = Pick<ServerStatus, 'id' | 'lastApplied'>;
type OtherStatus = Pick<
  ServerStatus,
  'clusterId' | 'formerClusterIds' | 'leaderId' | 'voters' | 'learners' | 'members' | 'lastApplied'
>;

/**
 * Infers this server's membership from the `others` that responded. Only servers in contact with a leader
 * count, since only they know the current members. `isBlank` is true if this server has never participated in
 * a cluster.
 */
export function membershipOf(
  own: OwnStatus,
  isBlank: boolean,
  others: readonly OtherStatus[],
): MembershipState {
  const led = withoutSuperseded(others).filter(
    ({ clusterId, leaderId }) => clusterId !== '' && leaderId !== null,
  );
  const [first] = led;
  const isMember = led.some(({ voters, learners }) => voters.includes(own.id) || learners.includes(own.id));
  if (first === undefined || isMember) return UNCLEAR;
  const isKnown = led.some(({ members }) => members.some((member) => serverOf(member) === own.id));
  if (isBlank && !isKnown) return { kind: 'new', clusterId: first.clusterId };
  // A server that is behind this one, as while it joins, may not know of this one's addition yet.
  const isInformed = led.some(({ lastApplied }) => lastApplied >= own.lastApplied);
  // A server that is being rebuilt has applied nothing until it is a member again.
  return own.lastApplied > 0 && isInformed ? { kind: 'removed' } : UNCLEAR;
}

/**
 * The interval between checks: a member without a leader asks the others; one with a leader only checks that
 * it still has one.
 */
const ASK_EVERY_MS = 1_000;
const CHECK_EVERY_MS = 4_000;
/** After the loss of its leader, a member asks at once, and then at doubling intervals, because the others may be holding an election. */
const FIRST_REPEAT_MS = 100;

export interface WatchedMember {
  status(): OwnStatus;
  readonly hearsLeader: boolean;
  /** True if the member has never participated in a cluster. */
  readonly isBlank: boolean;
  readonly others: readonly Address[];
  /** Sets the function that is called whenever the member stops hearing its leader. */
  whenLeaderless?(callback: () => void): void;
}

/** Checks the membership of the current member periodically, awaiting `onState` each time. Returns a function that stops it. */
export function watchMembership(
  current: () => WatchedMember,
  onState: (state: MembershipState) => Promise<void> | void,
): () => void {
  /** Null during a check. */
  let timer: Timer | null = null;
  let isOver = false;
  let repeatMs = ASK_EVERY_MS;
  const check = async (): Promise<void> => {
    timer = null;
    const member = current();
    const { hearsLeader } = member;
    member.whenLeaderless?.(hurry);
    const answers = hearsLeader ? [] : await statusesOf<ServerStatus>(member.others);
    if (isOver) return;
    await onState(hearsLeader ? UNCLEAR : membershipOf(member.status(), member.isBlank, answers));
    wait(hearsLeader ? CHECK_EVERY_MS : repeatMs);
    repeatMs = Math.min(2 * repeatMs, ASK_EVERY_MS);
  };
  const wait = (ms: number): void => {
    if (!isOver) timer = nodeClock.setTimer(ms, () => void check());
  };
  const hurry = (): void => {
    repeatMs = FIRST_REPEAT_MS;
    if (timer === null) return;
    timer.cancel();
    wait(0);
  };
  wait(ASK_EVERY_MS);
  return () => {
    isOver = true;
    timer?.cancel();
  };
}
