import { jointVoteResult } from './quorum.ts';
import type { Raft } from './raft.ts';
import { accepted, heard, refused, sendCommitTo } from './replication.ts';
import { READ_LEASE_MS } from './read-lease.ts';
import type { PendingRead } from './read-only.ts';
import type { Progress } from './tracker/progress.ts';
import { NO_MEMBER, type AppendEntriesResponse, type MemberId, type Message } from './types.ts';

/** Handles a message of the current term on the leader. */
export function stepLeader(raft: Raft, message: Message): void {
  const progress = raft.tracker.get(message.from);
  if (progress === undefined) return;
  if (message.type === 'AppendEntriesResponse') {
    progress.recentActive = true;
    handleAppendEntriesResponse(raft, progress, message);
  } else if (message.type === 'HeartbeatResponse') {
    progress.recentActive = true;
    // No append would end this probe in an idle cluster, and membership changes wait for it to end.
    if (progress.state === 'probe' && progress.matchIndex === raft.log.lastIndex) progress.becomeReplicate();
    heard(raft, progress);
    if (raft.readOnly.acknowledge(message.from, message.readRound)) confirmReads(raft);
  }
}

function handleAppendEntriesResponse(
  raft: Raft,
  progress: Progress,
  { success, index, hintIndex, hintTerm }: AppendEntriesResponse,
): void {
  if (!success) return refused(raft, progress, index, hintIndex, hintTerm);
  if (!accepted(raft, progress, index)) return;
  raft.maybeCommit();
  if (raft.transferee === progress.member && progress.matchIndex === raft.log.lastIndex) {
    raft.send({ type: 'TimeoutNow', to: progress.member });
  }
}

const RENEWED_BELOW_MS = READ_LEASE_MS / 2;

/** A read that no client waits for. Its round renews the lease. */
const RENEWAL = { context: 0, from: NO_MEMBER, minIndex: 0, stampMs: 0, index: 0 } as const;

/** Answers or queues a read index request. Returns false if too many reads are pending. Without `nowMs`, it uses no lease. */
export function takeRead(raft: Raft, read: PendingRead, nowMs?: number): boolean {
  const { conf, id, readOnly, lease, commitIsKnown, commitIndex } = raft;
  const { from, minIndex } = read;
  // A follower sends this request after the read arrived, to the member that it considers the leader. That
  // confirms leadership as well as a heartbeat response does.
  const vouches = (voter: MemberId): boolean => voter === id || voter === from;
  const isCommitted = commitIsKnown && minIndex <= commitIndex;
  if (from !== id && isCommitted && jointVoteResult(conf, vouches) === 'won') {
    answerRead(raft, { ...read, index: commitIndex });
    return true;
  }
  lease.askedMs = nowMs ?? null;
  const leftMs = nowMs === undefined || !isCommitted ? 0 : lease.leftMs(nowMs, conf);
  if (leftMs <= 0) return readOnly.add(read, commitIsKnown, commitIndex);
  answerRead(raft, { ...read, index: commitIndex });
  if (leftMs < RENEWED_BELOW_MS && readOnly.count === 0) readOnly.add({ ...RENEWAL }, true, commitIndex);
  return true;
}

/**
 * Whether the commit index is a valid read index without any message: on a sole voter, or under a lease at the time `nowMs`. A lease that
 * is due for renewal does not count, because only `takeRead` renews it.
 */
export function confirmsAlone(raft: Raft, nowMs?: number): boolean {
  const { conf, id, lease, readOnly } = raft;
  if (raft.role !== 'leader' || !raft.commitIsKnown) return false;
  if (jointVoteResult(conf, (voter) => voter === id) === 'won') return true;
  return nowMs !== undefined && lease.leftMs(nowMs, conf) > (readOnly.count === 0 ? RENEWED_BELOW_MS : 0);
}

/**
 * Starts a heartbeat round for the waiting reads, unless one is in flight. Only the members that confirmed
 * the last round are asked, if they form a quorum, because slower responses would cost as much and arrive too
 * late to count. If the round is still open at the next regular heartbeat, all members are asked.
 */
export function startReadRound(raft: Raft): void {
  const { readOnly, conf, id, tracker } = raft;
  if (!readOnly.roundDue) return;
  const isQuick = (voter: MemberId): boolean => voter === id || readOnly.wasConfirmedBy(voter);
  const suffice = jointVoteResult(conf, isQuick) === 'won';
  readOnly.startRound(id);
  // The target of a transfer cannot campaign while leases are renewed.
  if (raft.transferee === NO_MEMBER && raft.confs.activeIndex <= raft.commitIndex) raft.lease.request(conf);
  sendHeartbeats(raft, suffice ? [...tracker.peers].filter(({ member }) => isQuick(member)) : tracker.peers);
  confirmReads(raft);
}

/**
 * Sends heartbeats. In an idle cluster, followers that responded since the last quorum check are asked not to
 * respond, which saves a wake-up on both sides.
 */
function sendHeartbeats(raft: Raft, to: Iterable<Progress>, isClusterIdle = false): void {
  for (const progress of to) {
    const leaderCommit = Math.min(progress.matchIndex, raft.commitIndex);
    progress.sentCommitIndex = Math.max(progress.sentCommitIndex, leaderCommit);
    raft.messages.push({
      type: 'Heartbeat',
      from: raft.id,
      to: progress.member,
      term: raft.term,
      leaderCommit,
      readRound: raft.readOnly.round,
      ...(isClusterIdle && progress.recentActive && { isSilent: true }),
      ...(raft.lease.isRequested && { isLease: true }),
    });
  }
}

/** True if the cluster is idle: all followers are active and up to date, and no read or transfer is pending. */
export function isIdle({ restTicks, tracker, log, commitIndex, readOnly, transferee }: Raft): boolean {
  if (restTicks === 1) return false;
  if (readOnly.count > 0 || transferee !== NO_MEMBER || commitIndex < log.lastIndex) return false;
  for (const { matchIndex, sentCommitIndex, isActive } of tracker.peers) {
    if (matchIndex < commitIndex || sentCommitIndex < commitIndex || !isActive) return false;
  }
  return true;
}

/**
 * Runs once per heartbeat interval. The heartbeats repeat the read round in flight, in case its messages were
 * lost.
 */
export function beat(raft: Raft): void {
  for (const progress of raft.tracker.peers) progress.beat();
  sendHeartbeats(raft, raft.tracker.peers, isIdle(raft));
  // The configuration may have shrunk, so the responses already received may now form a quorum.
  if (raft.readOnly.isRoundInFlight) confirmReads(raft);
}

/** Reads are safe once a quorum has responded to a heartbeat that was sent after they arrived (thesis §6.4). */
function confirmReads(raft: Raft): void {
  const { readOnly } = raft;
  if (jointVoteResult(raft.conf, (voter) => readOnly.acknowledgedBy(voter)) !== 'won') return;
  raft.lease.grant();
  for (const read of readOnly.endRound()) if (read.from !== NO_MEMBER) answerRead(raft, read);
}

function answerRead(raft: Raft, { context, from, index, stampMs }: PendingRead): void {
  if (from === raft.id) {
    raft.readStates.push({ context, index, stampMs });
    return;
  }
  // The follower must apply the read index before it answers, so send it the commit index now.
  const progress = raft.tracker.get(from);
  if (progress !== undefined) sendCommitTo(raft, progress);
  raft.send({ type: 'ReadIndexResponse', to: from, context, index, stampMs });
}
