/** Decides whether the cluster would survive the failure of its master. */
import type { WitnessReply } from '../../replication/replica/members/witnesses.ts';
import type { Failure } from '../redis-server/outgoing.ts';

/** A member that responds to this Sentinel. */
export interface SeenMember {
  readonly address: string;
  /** According to its INFO. */
  readonly hasVote: boolean;
  /** The outcome of this Sentinel's last report to it. */
  readonly witnessed: WitnessReply | Failure | null;
}

const refusalOf = (address: string, { kind, message }: Failure): string =>
  kind === 'reply'
    ? `This Sentinel cannot take part in a failover, because ${address} refuses SLAVEOF: ${message}${message.startsWith('NOPERM') ? '; the user of sentinel auth-user needs SLAVEOF and CLIENT KILL' : ''}`
    : '';

const tooFew = (heirs: number, voters: number): string =>
  `Without the master, this Sentinel sees ${heirs} of ${voters} voters, which is too few for a failover`;

const isQuorum = (heirs: number, voters: number): boolean => 2 * heirs > voters;

/** Returns the reason why it would not, or an empty string. */
export function whyNoFailover(members: readonly SeenMember[]): string {
  if (members.length === 0) return '';
  const replies = new Map<string, WitnessReply>();
  let refusal = '';
  for (const { address, witnessed } of members)
    if (witnessed !== null && 'kind' in witnessed) refusal ||= refusalOf(address, witnessed);
    else if (witnessed !== null) replies.set(address, witnessed);
  // Three voters need no witness, so their INFO suffices.
  const seen = members.filter(({ hasVote }) => hasVote).length;
  if (seen < 3 || replies.size === members.length) return refusal || whyNoneAmong(replies);
  const voters = Math.max(seen, ...Array.from(replies.values(), (reply) => reply.voters));
  return isQuorum(seen - 1, voters) ? '' : tooFew(seen - 1, voters);
}

function whyNoneAmong(replies: ReadonlyMap<string, WitnessReply>): string {
  const { voters, isSupported } = [...replies.values()].find(({ isLeader }) => isLeader) ?? {};
  if (voters === undefined) return 'The master has not replied to this Sentinel as a witness yet';
  const heirs = [...replies].filter(([, { isLeader, isAbleVoter }]) => isAbleVoter && !isLeader);
  if (voters < 3 && isSupported === false)
    return 'Two servers have no failover until you run kvraft upgrade --finish';
  if (voters === 1)
    return 'Only the master votes, so there is no failover: a replica gets a vote once it has caught up, unless it has replica-priority 0';
  if (isQuorum(heirs.length, voters)) return '';
  const [heir] = heirs;
  if (voters > 2 || heir === undefined) return tooFew(heirs.length, voters);
  const [address, { witnesses }] = heir;
  if (witnesses === null) return 'The cluster has not recorded its Sentinels yet, so there is no failover';
  const { usable, recorded, needed } = witnesses;
  return usable >= needed
    ? ''
    : `The replica ${address} has ${usable} of the ${recorded} recorded Sentinels, and needs ${needed} for a failover`;
}
