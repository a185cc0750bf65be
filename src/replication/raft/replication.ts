/**
 * Log replication on the leader and the followers (paper §5.3). Both engines share this logic, but each has
 * its own message types.
 */
import { decodeConfEntry } from './confchange/encoding.ts';
import type { CoreState } from './core-state.ts';
import type { Progress } from './tracker/progress.ts';
import type { Entry, InstallSnapshot, MemberId } from './types.ts';

/**
 * How many appends one Ready reads from the disk for a follower. Reads block the caller, so they are few. With several for each
 * response, the number in flight still grows.
 */
const STORED_APPENDS_MAX = 4;
/** These appends are small, so that even a slow link carries one in a few seconds. */
const STORED_APPEND_BYTES_MAX = 256 * 1024;

// The leader.

/** True if some follower lacks entries and is not paused by flow control. */
export function hasAppends(state: CoreState): boolean {
  for (const peer of state.peers) {
    if (!peer.paused && peer.nextIndex <= state.sendableIndex) return true;
  }
  state.appendsDue = false;
  return false;
}

/** Sends each follower the entries that it lacks, as far as flow control allows. */
export function sendAppends(state: CoreState): void {
  state.appendsDue = false;
  for (const peer of state.peers) sendAppendsTo(state, peer);
}

function sendAppendsTo(state: CoreState, peer: Progress): void {
  const { log, commitIndex, config, sendableIndex } = state;
  let reads = 0;
  while (!peer.paused && peer.nextIndex <= sendableIndex) {
    const prevIndex = peer.nextIndex - 1;
    const prevTerm = log.termAt(prevIndex);
    if (prevTerm === undefined) {
      // The follower's next entry has been compacted. Send a snapshot only if the follower is responding.
      if (!peer.isActive) return;
      peer.becomeSnapshot();
      state.snapshotsWanted.push(peer.member);
      return;
    }
    const isStored = prevIndex < log.evictedIndex;
    if (isStored && ++reads > STORED_APPENDS_MAX) return;
    const bytesMax = isStored ? STORED_APPEND_BYTES_MAX : config.appendBytesMax;
    const countMax = Math.min(config.appendEntriesMax, sendableIndex - prevIndex);
    const entries = log.sliceWithin(peer.nextIndex, countMax, bytesMax);
    // The read has failed. The follower's next response causes another attempt.
    if (entries.length === 0) return;
    let bytes = 0;
    for (const entry of entries) bytes += entry.data.length;
    // Send in parallel with the local write. The leader counts its own copy only once it is durable (thesis
    // §10.2.1).
    state.sendAppend(peer.member, prevIndex, prevTerm, entries, commitIndex);
    peer.sentCommitIndex = Math.min(commitIndex, prevIndex + entries.length);
    peer.sent(prevIndex + entries.length, bytes);
  }
}

/** The commit index, capped at the last entry that the follower is known to have. */
const commitIndexFor = (state: CoreState, peer: Progress): number =>
  Math.min(peer.matchIndex, state.commitIndex);

/** Sends a follower its commit index. */
export function forceCommitTo(state: CoreState, peer: Progress): void {
  const { member, matchIndex } = peer;
  const term = state.log.termAt(matchIndex);
  // The entry of a lagging follower may be compacted. A wrong term would look to it like a diverged log.
  if (term === undefined) return;
  peer.sentCommitIndex = commitIndexFor(state, peer);
  state.sendAppend(member, matchIndex, term, [], peer.sentCommitIndex);
}

/** Like `forceCommitTo`, but skips a follower that is not replicating or was already sent that index. */
export function sendCommitTo(state: CoreState, peer: Progress): void {
  if (peer.state === 'replicate' && commitIndexFor(state, peer) > peer.sentCommitIndex)
    forceCommitTo(state, peer);
}

/**
 * Called when a follower responds to a heartbeat: checks for lost appends. This runs at most once per
 * heartbeat interval, because read rounds produce the same responses thousands of times a second.
 */
export function heard(state: CoreState, peer: Progress): void {
  if (peer.matchIndex >= state.log.lastIndex || !peer.takeBeat()) return;
  if (peer.state === 'snapshot' || peer.probeSent || peer.stuck) probeForLoss(state, peer);
  state.appendsDue = true;
}

/**
 * Sends an empty append to a follower that responds but has not acknowledged its last entries or snapshot.
 * The empty append queues behind the entries, so a rejection proves that they were lost, and only then are
 * they resent. On a slow connection they are still in transit, and resending would only add delay.
 */
function probeForLoss(state: CoreState, peer: Progress): void {
  const { member, snapshotIndex, nextIndex } = peer;
  const isSnapshot = peer.state === 'snapshot';
  if (isSnapshot && snapshotIndex === 0) return;
  const prevIndex = isSnapshot ? snapshotIndex : nextIndex - 1;
  const prevTerm = state.log.termAt(prevIndex);
  // The entry has been compacted in the meantime, so start probing again.
  if (prevTerm === undefined) peer.becomeProbe();
  else state.sendAppend(member, prevIndex, prevTerm, [], 0);
}

/**
 * Records that the follower's log is durable and matches up to `index`. Returns true if that is new
 * information.
 */
export function accepted(state: CoreState, peer: Progress, index: number): boolean {
  if (index > state.log.lastIndex || !peer.update(index)) return false;
  const { nextIndex, snapshotIndex } = peer;
  // The follower no longer needs a snapshot if its next entry is still in the log.
  const arrived = peer.state === 'snapshot' && nextIndex >= state.log.firstIndex;
  if (peer.state === 'probe' || arrived) peer.becomeReplicate();
  // The follower has the snapshot, but the log has since been compacted past it, so it needs a newer one.
  else if (peer.state === 'snapshot' && snapshotIndex > 0 && index >= snapshotIndex) peer.becomeProbe();
  state.appendsDue = true;
  return true;
}

/**
 * Handles a rejected append by backing up to where the logs can match. Stale rejections are recognized by
 * their index.
 */
export function refused(
  state: CoreState,
  peer: Progress,
  index: number,
  hintIndex: number,
  hintTerm: number,
): void {
  if (peer.state === 'snapshot' || index <= peer.matchIndex) return;
  if (peer.state === 'replicate') {
    peer.becomeProbe();
  } else {
    if (index !== peer.nextIndex - 1) return;
    const shared = state.log.lastWithTermAtMost(hintIndex, hintTerm).index;
    peer.nextIndex = Math.max(peer.matchIndex + 1, Math.min(index, shared + 1));
    peer.probeSent = false;
  }
  state.appendsDue = true;
}

// The follower.

/** Checks that the log still reaches an index that this member has acknowledged. If not, sets `logFault` and returns false. */
export function checkAcknowledged(state: CoreState, index: number): boolean {
  const { lastIndex } = state.log;
  if (index <= lastIndex) return true;
  const reason =
    `it has acknowledged entries up to ${index}, but its log ends at ${lastIndex}; ` +
    'its data directory is an older copy, or its disk lost synced data';
  state.logFault ??= { kind: 'stale', reason };
  return false;
}

/** Checks that an entry of the leader contradicts no committed entry (§5.4). If it does, sets `logFault` and returns false. */
export function checkCommitted(state: CoreState, index: number, term: number): boolean {
  const { log, commitIndex } = state;
  if (index > commitIndex) return true;
  const ownTerm = log.termAt(index);
  // The term of a compacted entry is unknown, but terms never decrease along a log.
  if (ownTerm === undefined ? term <= (log.termAt(log.firstIndex - 1) ?? term) : term === ownTerm)
    return true;
  const reason =
    `the leader of term ${state.term} has replaced the committed entry ${index}; ` +
    'this server may have the only copy of acknowledged writes';
  state.logFault ??= { kind: 'diverged', reason };
  return false;
}

/** Appends the entries if the log matches at `prevIndex`. The response promises that they are durable. */
export function receiveAppend(
  state: CoreState,
  from: MemberId,
  prevIndex: number,
  prevTerm: number,
  entries: readonly Entry[],
  leaderCommit: number,
): void {
  if (!areWellFormed(entries, prevIndex, prevTerm, state.term)) return;
  const verified = prevIndex + entries.length;
  // A message that only carries the commit index needs no response.
  const isCommitOnly = entries.length === 0 && leaderCommit > 0;
  // Committed entries are identical on all members, so skip that part of a delayed message.
  const committed = Math.max(0, state.commitIndex - prevIndex);
  const skipped = Math.min(committed, entries.length);
  const term = skipped === 0 ? prevTerm : (entries[skipped - 1] as Entry).term;
  const agrees = checkCommitted(state, prevIndex + skipped, term);
  if (agrees && committed > entries.length)
    return isCommitOnly ? undefined : accept(state, from, state.commitIndex);
  if (!agrees || state.log.termAt(prevIndex + committed) !== term) {
    const hint = state.log.lastWithTermAtMost(prevIndex, prevTerm);
    return state.answerAppend(from, false, prevIndex, hint.index, hint.term);
  }
  takeEntries(state, entries, committed);
  state.commitTo(Math.min(leaderCommit, verified));
  if (!isCommitOnly) accept(state, from, verified);
}

/**
 * Acknowledges entries once they are durable, because the leader counts the response as a durable copy
 * (§5.3).
 */
function accept(state: CoreState, from: MemberId, index: number): void {
  state.answerAppend(from, true, index, 0, 0);
}

/** Checks that the entries are contiguous after `prevIndex`, and that none is from a future term. */
function areWellFormed(
  entries: readonly Entry[],
  prevIndex: number,
  prevTerm: number,
  term: number,
): boolean {
  let index = prevIndex;
  let lastTerm = prevTerm;
  for (const entry of entries) {
    if (entry.index !== ++index || entry.term < lastTerm || entry.term > term) return false;
    if (entry.type === 'conf-change' && decodeConfEntry(entry.data) === null) return false;
    lastTerm = entry.term;
  }
  return true;
}

/**
 * Appends entries, keeping those that already match: a delayed message must not truncate newer entries
 * (§5.3).
 */
function takeEntries(state: CoreState, entries: readonly Entry[], from: number): void {
  for (let i = from; i < entries.length; i++) {
    const entry = entries[i] as Entry;
    if (entry.index <= state.log.lastIndex) {
      if (state.log.termAt(entry.index) === entry.term) continue;
      state.truncateFrom(entry.index);
    }
    state.append(entry);
  }
}

/** Handles a completely received snapshot. It is not installed if the log already contains its last entry. */
export function receiveSnapshot(state: CoreState, { from, snapshot }: InstallSnapshot): void {
  // Ignore a snapshot from a future term: no valid leader sends one, and no entry could be appended after it.
  if (snapshot.term > state.term) return;
  if (!checkCommitted(state, snapshot.index, snapshot.term)) return;
  if (snapshot.index > state.commitIndex) {
    if (state.log.termAt(snapshot.index) === snapshot.term) state.commitTo(snapshot.index);
    else state.restore(snapshot);
  }
  accept(state, from, state.commitIndex);
}
