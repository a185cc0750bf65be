import { assert } from '../../base/assert.ts';
import type { InitialLog, LogTuning } from './config.ts';
import { RaftLog } from './raft-log.ts';
import type { Progress } from './tracker/progress.ts';
import type { Entry, EntryType, MemberId, ReadState, Role, SnapshotMeta } from './types.ts';

/** Proof that a member has lost what it acknowledged (`stale`), or that the leader lacks a committed entry (`diverged`). */
export interface LogFault {
  readonly kind: 'stale' | 'diverged';
  readonly reason: string;
}

/**
 * The state that both engines share: the log, its commit and apply positions, and the pending output. Each engine
 * decides which member leads, which members receive the log, and when an entry is committed.
 */
export abstract class CoreState<M = unknown> {
  readonly log: RaftLog;
  term: number;
  votedFor: MemberId;
  /** This member's term and vote as stored on disk. */
  durableVote: { readonly term: number; readonly votedFor: MemberId };
  commitIndex: number;
  /** The last index applied to the state machine. */
  appliedIndex: number;
  /** The last index that is durable in the local log. */
  persistedIndex: number;
  /** The first index that has not been returned in a Ready to be persisted. */
  unstableIndex: number;
  pendingSnapshot: SnapshotMeta | null = null;
  /** Bytes that this leader has appended but not yet committed. */
  uncommittedBytes = 0;
  /** True if some follower may need entries. */
  appendsDue = false;
  logFault: LogFault | null = null;

  /** Messages that can be sent at once, because they do not depend on this server's disk. */
  messages: M[] = [];
  /**
   * Messages to send after all earlier changes are durable, because the receiver relies on them surviving a
   * crash.
   */
  messagesAfterAppend: M[] = [];
  readStates: ReadState[] = [];
  snapshotsWanted: MemberId[] = [];

  constructor(initial: InitialLog) {
    const { hardState, baseIndex, baseTerm, entries, appliedIndex, appliedStampMs, stored } = initial;
    this.log = new RaftLog(baseIndex, baseTerm, entries, appliedStampMs);
    if (stored !== undefined) this.log.attach(stored.storage, stored.baseIndex, stored.baseTerm);
    this.term = hardState.term;
    this.votedFor = hardState.votedFor;
    this.durableVote = hardState;
    this.commitIndex = Math.max(hardState.commitIndex, appliedIndex);
    this.appliedIndex = appliedIndex;
    this.persistedIndex = this.log.lastIndex;
    this.unstableIndex = this.log.lastIndex + 1;
    assert(this.commitIndex <= this.log.lastIndex, 'committed entries are in the log');
    assert(appliedIndex + 1 >= this.log.firstIndex, 'the log has no gap after the applied index');
    assert(appliedIndex >= baseIndex || this.commitIndex > baseIndex, 'the last committed entry is loaded');
  }

  abstract readonly id: MemberId;
  /** The settings, without the initial entries, which would otherwise never be garbage collected. */
  abstract readonly config: LogTuning;
  abstract readonly role: Role;
  abstract readonly leaderId: MemberId;

  /** The leader's replication progress for each other member. */
  abstract readonly peers: Iterable<Progress>;
  abstract peer(member: MemberId): Progress | undefined;

  /** The last entry that the leader is allowed to send to its followers. */
  get sendableIndex(): number {
    return this.log.lastIndex;
  }

  /** Sends the entries that follow `prevIndex`, together with the commit index. */
  abstract sendAppend(
    to: MemberId,
    prevIndex: number,
    prevTerm: number,
    entries: readonly Entry[],
    commitIndex: number,
  ): void;

  /**
   * Responds to an append once the response is durable. The arguments are the fields of
   * `AppendEntriesResponse`.
   */
  abstract answerAppend(
    to: MemberId,
    success: boolean,
    index: number,
    hintIndex: number,
    hintTerm: number,
  ): void;

  /** Appends an entry on the leader, unless too many bytes are uncommitted. A single entry always fits. */
  propose(data: Uint8Array, stampMs: number): number | 'overloaded' {
    const { uncommittedBytes } = this;
    if (uncommittedBytes > 0 && uncommittedBytes + data.length > this.config.uncommittedBytesMax)
      return 'overloaded';
    return this.appendOwn('normal', data, stampMs);
  }

  /** Appends an entry on the leader. The timestamp is raised if it is below that of the previous entry. */
  appendOwn(type: EntryType, data: Uint8Array, stampMs: number): number {
    const index = this.log.lastIndex + 1;
    this.append({ index, term: this.term, type, stampMs: Math.max(stampMs, this.log.lastStampMs), data });
    this.uncommittedBytes += data.length;
    this.appendsDue = true;
    return index;
  }

  /** Appends an entry. The caller must have truncated any conflicting entry at that index. */
  append(entry: Entry): void {
    this.log.append(entry);
  }

  /** Removes the entries at `index` and later, which conflict with the leader's log (§5.3). */
  truncateFrom(index: number): void {
    assert(index > this.commitIndex, 'committed entries are never replaced');
    this.log.truncateFrom(index);
    this.persistedIndex = Math.min(this.persistedIndex, index - 1);
    this.unstableIndex = Math.min(this.unstableIndex, index);
  }

  commitTo(index: number): void {
    if (index <= this.commitIndex) return;
    if (index > this.log.lastIndex) assert(false, `entry ${index} is in the log`);
    if (this.role === 'leader') {
      this.uncommittedBytes -= this.log.bytesOfTerm(this.term, this.commitIndex + 1, index + 1);
    }
    this.commitIndex = index;
  }

  /** Replaces the state and the log with a snapshot. */
  restore(snapshot: SnapshotMeta): void {
    this.log.reset(snapshot.index, snapshot.term, snapshot.stampMs);
    this.commitIndex = snapshot.index;
    this.appliedIndex = snapshot.index;
    this.persistedIndex = 0;
    this.unstableIndex = snapshot.index + 1;
    this.pendingSnapshot = snapshot;
  }
}
