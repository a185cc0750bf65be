/** Decides from the servers' replies to a witness whether the cluster would survive the failure of its master. */
import type { WitnessReply } from '../../replication/replica/members/witnesses.ts';

export const tooFew = (heirs: number, voters: number): string =>
  `Without the master, this Sentinel sees ${heirs} of ${voters} voters, which is too few for a failover`;

/** Returns the reason why it would not, or an empty string. `replies` are those of the members that respond, by address. */
export function whyNoFailover(replies: ReadonlyMap<string, WitnessReply>): string {
  const { voters, isSupported } = [...replies.values()].find(({ isLeader }) => isLeader) ?? {};
  if (voters === undefined) return 'The master has not replied to this Sentinel as a witness yet';
  const heirs = [...replies].filter(([, { isLeader, isAbleVoter }]) => isAbleVoter && !isLeader);
  if (voters < 3 && isSupported === false)
    return 'Two servers have no failover until you run kvraft upgrade --finish';
  if (voters === 1)
    return 'Only the master votes, so there is no failover: a replica gets a vote once it has caught up, unless it has replica-priority 0';
  if (2 * heirs.length > voters) return '';
  const [heir] = heirs;
  if (voters > 2 || heir === undefined) return tooFew(heirs.length, voters);
  const [address, { witnesses }] = heir;
  if (witnesses === null) return 'The cluster has not recorded its Sentinels yet, so there is no failover';
  const { usable, recorded, needed } = witnesses;
  return usable >= needed
    ? ''
    : `The replica ${address} has ${usable} of the ${recorded} recorded Sentinels, and needs ${needed} for a failover`;
}
