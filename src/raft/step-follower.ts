import { campaign } from './election.ts';
import type { Raft } from './raft.ts';
import { receiveAppend, receiveSnapshot } from './replication.ts';
import { NO_MEMBER, type Message } from './types.ts';

/** A message of the current term, to a follower. */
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
      // It is told of no more than it has acknowledged. What stands in the place of lost entries may be something else.
      if (message.leaderCommit > raft.log.lastIndex) raft.lostIndex = message.leaderCommit;
      else raft.commitTo(message.leaderCommit);
      if (message.isSilent !== true) answerHeartbeat(raft, message.from, message.readRound);
      return;
    case 'TimeoutNow':
      return campaign(raft, true);
    case 'ReadIndexResponse':
      if (!raft.askedReads.take(message.context)) return;
      raft.readStates.push({ context: message.context, index: message.index, stampMs: message.stampMs });
      return;
    default:
  }
}

/** Whether the message is from the leader of the term. There is only one (§5.2), so anybody else is no leader. */
function hear(raft: Raft, { from }: Message): boolean {
  if (raft.leaderId !== NO_MEMBER && raft.leaderId !== from) return false;
  raft.leaderId = from;
  raft.electionElapsed = 0;
  return true;
}

/** The answer vouches for the term: once a later one was promised, it must not be given any more. */
function answerHeartbeat(raft: Raft, to: number, readRound: number): void {
  const queue = isVoteDurable(raft) ? raft.messages : raft.messagesAfterAppend;
  queue.push({ type: 'HeartbeatResponse', from: raft.id, to, term: raft.term, readRound });
}

export function isVoteDurable({ durableVote, term, votedFor }: Raft): boolean {
  return durableVote.term === term && durableVote.votedFor === votedFor;
}
