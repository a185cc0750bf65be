import type { ConfState, MemberId } from './types.ts';

export type VoteResult = 'won' | 'lost' | 'pending';

/**
 * Returns the highest index that a majority of the voters has reached. An empty set of voters agrees to
 * everything, so the empty half of a joint configuration never blocks the other half.
 */
export function committedIndex(voters: readonly MemberId[], matchIndex: (voter: MemberId) => number): number {
  if (voters.length === 0) return Infinity;
  // Insertion sort, descending: there are few voters, and this runs for every acknowledgement.
  const indexes: number[] = [];
  for (const voter of voters) {
    const index = matchIndex(voter);
    let at = indexes.length;
    for (; at > 0 && (indexes[at - 1] ?? 0) < index; at--) indexes[at] = indexes[at - 1] ?? 0;
    indexes[at] = index;
  }
  return indexes[voters.length >> 1] ?? 0;
}

/**
 * Tallies a vote. `vote` returns undefined for a voter that has not responded. An empty set of voters always
 * wins.
 */
export function voteResult(
  voters: readonly MemberId[],
  vote: (voter: MemberId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return 'won';
  let granted = 0;
  let refused = 0;
  for (const voter of voters) {
    const answer = vote(voter);
    if (answer === true) granted++;
    else if (answer === false) refused++;
  }
  const quorum = (voters.length >> 1) + 1;
  if (granted >= quorum) return 'won';
  return voters.length - refused < quorum ? 'lost' : 'pending';
}

type Voters = Pick<ConfState, 'voters' | 'votersOutgoing'>;

/** Returns the highest index that both majorities of a joint configuration have reached (paper §6). */
export function jointCommittedIndex(conf: Voters, matchIndex: (voter: MemberId) => number): number {
  return Math.min(committedIndex(conf.voters, matchIndex), committedIndex(conf.votersOutgoing, matchIndex));
}

/** A vote is won with both majorities, and lost as soon as either majority becomes impossible. */
export function jointVoteResult(conf: Voters, vote: (voter: MemberId) => boolean | undefined): VoteResult {
  const incoming = voteResult(conf.voters, vote);
  const outgoing = voteResult(conf.votersOutgoing, vote);
  if (incoming === 'lost' || outgoing === 'lost') return 'lost';
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending';
}
