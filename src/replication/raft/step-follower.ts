import { campaign } from './election.ts';
import type { Raft } from './raft.ts';
import { checkAcknowledged, checkCommitted, receiveAppend, receiveSnapshot } from './replication.ts';
import { NO_MEMBER, type Message } from './types.ts';

/** Handles a message of the current term on a follower. */
export function stepFollower(raft: Raft, message: Message): void {
  switch (message.type) {
    case 'AppendEntries': {
      const { from, prevLogIndex, prevLogTerm, entries, leaderCommit } = message;
      if (hear(raft, message)) receiveAppend(raft, from, prevLogIndex, prevLogTerm, entries, leaderCommit);
      return;
    }
    case 'InstallSnapshot':
      return hear(raft, message) ? receiveSnapshot(raft, message) : undefined;
    case 'Heartbeat':
      if (!hear(raft, message)) return;
      // The leader never sends a commit index above what this follower acknowledged. If the log is shorter,
      // the disk lost entries, and the remaining ones may differ from the leader's.
      if (checkAcknowledged(raft, message.leaderCommit)) raft.commitTo(message.leaderCommit);
      else raft.lostIndex = message.leaderCommit;
      if (message.isSilent !== true) answerHeartbeat(raft, message.from, message.readRound);
      return;
    case 'TimeoutNow':
      return campaign(raft, true);
    case 'ReadIndexResponse':
      if (!raft.askedReads.take(message.context)) return;
      // A read index is an entry of the leader's term. It can arrive before any append has compared the logs.
      if (!checkCommitted(raft, message.index, message.term)) return;
      raft.readStates.push({ context: message.context, index: message.index, stampMs: message.stampMs });
      return;
    default:
  }
}

/**
 * Records contact with the leader. Returns false for any other sender, because a term has only one leader
 * (§5.2).
 */
function hear(raft: Raft, { from }: Message): boolean {
  if (raft.leaderId !== NO_MEMBER && raft.leaderId !== from) return false;
  raft.leaderId = from;
  raft.electionElapsed = 0;
  raft.mayBeOutdated = false;
  return true;
}

/** A heartbeat response confirms the term, so it is sent only once the term and vote are durable. */
function answerHeartbeat(raft: Raft, to: number, readRound: number): void {
  const queue = isVoteDurable(raft) ? raft.messages : raft.messagesAfterAppend;
  queue.push({ type: 'HeartbeatResponse', from: raft.id, to, term: raft.term, readRound });
}

export function isVoteDurable({ durableVote, term, votedFor }: Raft): boolean {
  return durableVote.term === term && durableVote.votedFor === votedFor;
}
