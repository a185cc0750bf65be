import { countPreVote, countVote } from './election.ts';
import type { Raft } from './raft.ts';
import { stepFollower } from './step-follower.ts';
import type { Message, RequestVoteResponse } from './types.ts';

/** Handles a message of the current term on a candidate or pre-candidate. */
export function stepCandidate(raft: Raft, message: Message): void {
  switch (message.type) {
    case 'RequestVoteResponse':
      return stepVote(raft, message);
    case 'AppendEntries':
    case 'InstallSnapshot':
    case 'Heartbeat':
      // Another member has won this term.
      raft.becomeFollower(message.term, message.from);
      return stepFollower(raft, message);
    default:
  }
}

/** Counts a response only if it matches the campaign: vote or pre-vote, and for a pre-vote, the next term. */
function stepVote(raft: Raft, { from, term, preVote, granted }: RequestVoteResponse): void {
  if (!preVote) {
    if (raft.awaitsVotes) countVote(raft, from, granted);
  } else if (raft.role === 'pre-candidate' && (!granted || term === raft.term + 1)) {
    countPreVote(raft, from, granted);
  }
}
