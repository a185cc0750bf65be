import type { Timer } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Address } from '../../net/tcp-sockets.ts';
import { serverOf } from '../../raft/types.ts';
import type { ServerStatus } from '../status.ts';
import { statusesOf } from '../admin/client.ts';

/** What a server that hears no leader can tell of itself from what the others say. */
export type MembershipState =
  /** Their cluster never had a server of this id. */
  | { readonly kind: 'new'; readonly clusterId: string }
  /** It was a member, and is none any more. */
  | { readonly kind: 'removed' }
  /** It is a member, or is about to be one, or nobody knows. */
  | { readonly kind: 'unclear' };

const UNCLEAR: MembershipState = { kind: 'unclear' };

/** What a member that was removed waits for. */
export const REMOVED = 'to be stopped: it was removed from the cluster';

type OwnStatus = Pick<ServerStatus, 'id' | 'lastApplied'>;
type OtherStatus = Pick<ServerStatus, 'clusterId' | 'leaderId' | 'voters' | 'learners' | 'members'>;

/**
 * Only who hears a leader knows who is a member. `isBlank` is whether this server never took part in anything, `others`
 * are those that answered.
 */
export function membershipOf(
  own: OwnStatus,
  isBlank: boolean,
  others: readonly OtherStatus[],
): MembershipState {
  const led = others.filter(({ clusterId, leaderId }) => clusterId !== '' && leaderId !== null);
  const [first] = led;
  const isMember = led.some(({ voters, learners }) => voters.includes(own.id) || learners.includes(own.id));
  if (first === undefined || isMember) return UNCLEAR;
  const isKnown = led.some(({ members }) => members.some((member) => serverOf(member) === own.id));
  if (isBlank && !isKnown) return { kind: 'new', clusterId: first.clusterId };
  // One that is being rebuilt holds nothing before it is a member again.
  return own.lastApplied > 0 ? { kind: 'removed' } : UNCLEAR;
}

/** How often a member that hears no leader asks the others, and one that hears one looks whether it still does. */
const ASK_EVERY_MS = 1_000;
const LOOK_EVERY_MS = 4_000;

export interface WatchedMember {
  status(): OwnStatus;
  readonly hearsLeader: boolean;
  /** Whether it never took part in anything. */
  readonly isBlank: boolean;
  readonly others: readonly Address[];
}

/** Checks the membership of the current member periodically, awaiting `onState` each time. Returns a function that stops it. */
export function watchMembership(
  current: () => WatchedMember,
  onState: (state: MembershipState) => Promise<void> | void,
): () => void {
  let timer: Timer;
  let isOver = false;
  const look = async (): Promise<void> => {
    const member = current();
    const { hearsLeader } = member;
    const answers = hearsLeader ? [] : await statusesOf<ServerStatus>(member.others);
    if (isOver) return;
    await onState(hearsLeader ? UNCLEAR : membershipOf(member.status(), member.isBlank, answers));
    if (!isOver) wait(hearsLeader ? LOOK_EVERY_MS : ASK_EVERY_MS);
  };
  const wait = (ms: number): void => {
    timer = nodeClock.setTimer(ms, () => void look());
  };
  wait(ASK_EVERY_MS);
  return () => {
    isOver = true;
    timer.cancel();
  };
}
