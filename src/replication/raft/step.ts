import { handleRequestVote, hearsLeader, preCampaign } from './election.ts';
import type { Raft } from './raft.ts';
import { stepCandidate } from './step-candidate.ts';
import { isVoteDurable, stepFollower } from './step-follower.ts';
import { beat, isIdle, stepLeader } from './step-leader.ts';
import { NO_MEMBER, type Message } from './types.ts';

const fromLeader = (message: Message): boolean =>
  message.type === 'AppendEntries' || message.type === 'Heartbeat' || message.type === 'InstallSnapshot';

/** No real term reaches this value. Accepting one from a faulty peer would leave no valid next term. */
const TERM_MAX = 2 ** 52;

/** Handles a message: first by its term (paper §5.1), then by this member's role. */
export function step(raft: Raft, message: Message): void {
  if (message.from === raft.id || message.to !== raft.id || message.term > TERM_MAX) return;
  if (message.term > raft.term && !stepHigherTerm(raft, message)) return;
  if (message.term < raft.term) return stepLowerTerm(raft, message);
  if (message.type === 'RequestVote') return handleRequestVote(raft, message);
  switch (raft.role) {
    case 'leader':
      return stepLeader(raft, message);
    case 'follower':
      return stepFollower(raft, message);
    case 'candidate':
    case 'pre-candidate':
      return stepCandidate(raft, message);
  }
}

/** Handles a message from a higher term. Returns false if the message must be ignored. */
function stepHigherTerm(raft: Raft, message: Message): boolean {
  if (message.type === 'RequestVote') {
    if (!message.transfer && hearsLeader(raft)) return false;
    // While this member's vote is being synced, its election is still open, and the next one would abort it.
    if (message.preVote) return isVoteDurable(raft);
  }
  // A granted pre-vote carries a future term that no member has entered yet.
  if (message.type === 'RequestVoteResponse' && message.preVote && message.granted) return true;
  raft.becomeFollower(message.term, fromLeader(message) ? message.from : NO_MEMBER);
  return true;
}

/** Ignores a message from an earlier term, but sends the current term to a stale leader or candidate. */
function stepLowerTerm(raft: Raft, message: Message): void {
  if (fromLeader(message)) {
    // This member cannot win an election while the others hear from the old leader, and it cannot follow that
    // leader's lower term. The response makes the leader step down, so that the cluster moves to a newer
    // term.
    raft.answerAppend(message.from, false, 0, 0, 0);
  } else if (message.type === 'RequestVote') {
    raft.sendAfterAppend({
      type: 'RequestVoteResponse',
      to: message.from,
      preVote: message.preVote,
      granted: false,
    });
  }
}

/** Advances time by one tick, the only measure of time that a member has. */
export function tick(raft: Raft, mayCampaign: boolean): void {
  if (raft.role === 'leader') tickLeader(raft);
  else tickOther(raft, mayCampaign);
}

function tickLeader(raft: Raft): void {
  const { electionTicks, heartbeatTicks } = raft.config;
  // The leadership transfer timed out, so accept proposals again (thesis §3.10).
  if (raft.transferee !== NO_MEMBER && ++raft.transferElapsed >= transferTicks(raft))
    raft.transferee = NO_MEMBER;
  if (++raft.electionElapsed >= electionTicks) {
    raft.electionElapsed = 0;
    // Check-quorum (thesis §6.2): a leader that cannot reach a quorum steps down, so that clients do not wait
    // for it.
    if (!raft.tracker.takeQuorumActive(raft.conf)) return raft.becomeFollower(raft.term, NO_MEMBER);
  }
  const elapsed = ++raft.heartbeatElapsed;
  if (elapsed >= heartbeatTicks && (elapsed >= raft.restTicks || !isIdle(raft))) {
    raft.heartbeatElapsed = 0;
    beat(raft);
  }
}

/** The target has to finish a sync in flight, store the remaining entries, and store its vote. */
const SYNCS_IN_TRANSFER = 3;

function transferTicks({ config, tracker, transferee, syncTicks }: Raft): number {
  return (
    config.electionTicks + (tracker.get(transferee)?.isActive === true ? SYNCS_IN_TRANSFER * syncTicks : 0)
  );
}

/**
 * Starts a campaign after a randomized timeout without a leader (§5.2). A member that cannot be elected keeps
 * waiting.
 */
function tickOther(raft: Raft, mayCampaign: boolean): void {
  // Votes and vote requests wait for the disk, so the time of an election starts after the sync.
  if (raft.leaderId === NO_MEMBER && !isVoteDurable(raft)) return;
  if (++raft.electionElapsed < raft.electionTimeout) return;
  raft.resetElectionTimer();
  if (raft.promotable && mayCampaign) preCampaign(raft);
  else raft.leaderId = NO_MEMBER;
}
