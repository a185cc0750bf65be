/** Elections (paper §5.2, §5.4.1; pre-vote, thesis §9.6). */
import { jointVoteResult } from './quorum.ts';
import type { Raft } from './raft.ts';
import { isVoter, members } from './confchange/apply.ts';
import { encodeConfEntry } from './confchange/encoding.ts';
import { NO_MEMBER, type MemberId, type RequestVote } from './types.ts';

/**
 * Checks whether an election can be won before starting one, so that a partitioned member cannot disrupt the
 * cluster.
 */
export function preCampaign(raft: Raft): void {
  if (!raft.promotable) return;
  raft.becomePreCandidate();
  requestVotes(raft, { preVote: true, transfer: false });
  // A pre-vote promises nothing, so the member's own pre-vote counts without being durable.
  countPreVote(raft, raft.id, true);
}

/** Starts an election. With `transfer`, the leader requested it, so voters do not protect that leader. */
export function campaign(raft: Raft, transfer: boolean): void {
  if (!raft.promotable) return;
  raft.becomeCandidate();
  requestVotes(raft, { preVote: false, transfer });
  // The candidate's own vote is counted once it is durable: see `RawNode.persisted`.
}

/**
 * Starts an election in which the other of two voters has become a learner. That one can neither commit an entry nor win a term
 * without this member, so this log has all committed entries, and the next term has no other leader.
 */
export function takeOver(raft: Raft): void {
  const learners = [...members(raft.conf)].filter((member) => member !== raft.id).sort((a, b) => a - b);
  const steps = learners.flatMap((member) =>
    isVoter(raft.conf, member) ? ({ type: 'add-learner', member } as const) : [],
  );
  const conf = { voters: [raft.id], votersOutgoing: [], learners, learnersNext: [] };
  raft.becomeCandidate();
  const data = encodeConfEntry({ change: { steps, context: new Uint8Array(0) }, conf });
  raft.appendOwn('conf-change', data, raft.log.lastStampMs);
}

/**
 * Vote requests are sent only after the new term is durable. Otherwise a candidate that lost its term and
 * part of its log in a crash could campaign in the same term again, and count a late vote that was granted to
 * its longer log.
 */
function requestVotes(raft: Raft, { preVote, transfer }: { preVote: boolean; transfer: boolean }): void {
  for (const member of members(raft.conf)) {
    const votes = raft.conf.voters.includes(member) || raft.conf.votersOutgoing.includes(member);
    if (!votes || member === raft.id) continue;
    const queue = preVote ? raft.messages : raft.messagesAfterAppend;
    queue.push({
      type: 'RequestVote',
      from: raft.id,
      to: member,
      term: preVote ? raft.term + 1 : raft.term,
      preVote,
      transfer,
      lastLogIndex: raft.log.lastIndex,
      lastLogTerm: raft.log.lastTerm,
    });
  }
}

/** Counts a vote, including the candidate's own. */
export function countVote(raft: Raft, from: MemberId, granted: boolean): void {
  if (tally(raft, raft.votes, from, granted)) raft.becomeLeader();
}

export function countPreVote(raft: Raft, from: MemberId, granted: boolean): void {
  if (tally(raft, raft.preVotes, from, granted)) campaign(raft, false);
}

/** Records a member's first response, and returns true if the campaign is won. A lost campaign ends. */
function tally(raft: Raft, votes: Map<MemberId, boolean>, from: MemberId, granted: boolean): boolean {
  if (!votes.has(from)) votes.set(from, granted);
  const result = jointVoteResult(raft.conf, (voter) => votes.get(voter));
  if (result === 'lost') raft.becomeFollower(raft.term, NO_MEMBER);
  return result === 'won';
}

/** True if the leader was heard from so recently that vote requests must be ignored (thesis §4.2.3, §6.4.1). */
export function hearsLeader(raft: Raft): boolean {
  return raft.leaderId !== NO_MEMBER && raft.electionElapsed < raft.config.electionTicks;
}

/** Handles a vote request for the current term, or a pre-vote request for a future term. */
export function handleRequestVote(raft: Raft, message: RequestVote): void {
  const { from, preVote, lastLogIndex, lastLogTerm } = message;
  const free =
    raft.votedFor === from ||
    (raft.votedFor === NO_MEMBER && raft.leaderId === NO_MEMBER) ||
    (preVote && message.term > raft.term);
  const upToDate =
    lastLogTerm > raft.log.lastTerm ||
    (lastLogTerm === raft.log.lastTerm && lastLogIndex >= raft.log.lastIndex);
  const granted = free && upToDate;
  if (granted && !preVote) {
    // A pre-candidate that votes for another member in this term abandons its own campaign.
    if (raft.role === 'pre-candidate') raft.becomeFollower(raft.term, NO_MEMBER);
    raft.votedFor = from;
    raft.resetElectionTimer();
  }
  const queue = preVote ? raft.messages : raft.messagesAfterAppend;
  queue.push({
    type: 'RequestVoteResponse',
    from: raft.id,
    to: from,
    // A granted pre-vote carries the requested term; a rejection carries the voter's current term.
    term: preVote && granted ? message.term : raft.term,
    preVote,
    granted,
  });
}
