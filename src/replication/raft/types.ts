import type { Entry, MemberId } from '../../common/log-records.ts';

export * from '../../common/log-records.ts';

/** The membership at some log index. It is joint while `votersOutgoing` is not empty (paper §6, thesis §4.3). */
export interface ConfState {
  /** The voters; in a joint configuration, the new voters. All four lists are sorted and have no duplicates. */
  readonly voters: readonly MemberId[];
  /** The old voters of a joint configuration; otherwise empty. */
  readonly votersOutgoing: readonly MemberId[];
  /** Members that receive the log but do not vote (thesis §4.2.1). */
  readonly learners: readonly MemberId[];
  /** Old voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly MemberId[];
}

export type ConfChangeStep =
  | { readonly type: 'add-voter'; readonly member: MemberId }
  | { readonly type: 'add-learner'; readonly member: MemberId }
  | { readonly type: 'remove'; readonly member: MemberId };

/**
 * A membership change. Empty `steps` end a joint configuration. One entry can add or remove one voter and any
 * number of learners. Larger changes go through a joint configuration, which the leader ends automatically
 * once it is committed.
 */
export interface ConfChange {
  readonly steps: readonly ConfChangeStep[];
  /** Application data attached to the change. Opaque to Raft. */
  readonly context: Uint8Array;
}

/** The log position and membership of a snapshot. The snapshot's data never passes through the core. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly stampMs: number;
  readonly confState: ConfState;
}

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
}

export interface RequestVote extends Envelope {
  readonly type: 'RequestVote';
  /**
   * A pre-vote (thesis §9.6) only asks whether a vote would be granted. `term` is then the candidate's next
   * term.
   */
  readonly preVote: boolean;
  /**
   * Set for a leadership transfer (thesis §3.10): voters grant the request despite recent contact with a
   * leader.
   */
  readonly transfer: boolean;
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
}

export interface RequestVoteResponse extends Envelope {
  readonly type: 'RequestVoteResponse';
  readonly preVote: boolean;
  readonly granted: boolean;
}

export interface AppendEntries extends Envelope {
  readonly type: 'AppendEntries';
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  readonly entries: readonly Entry[];
  readonly leaderCommit: number;
}

export interface AppendEntriesResponse extends Envelope {
  readonly type: 'AppendEntriesResponse';
  readonly success: boolean;
  /**
   * On success, the last index that is durable on the sender and matches the leader; otherwise the rejected
   * prevLogIndex.
   */
  readonly index: number;
  /** On rejection, the last index whose term could match the leader's, and that term. (0, 0) on success. */
  readonly hintIndex: number;
  readonly hintTerm: number;
  /** How long the disk sync delayed this response, in milliseconds. For diagnostics only. */
  readonly syncMs?: number;
  /** The sender has active watches or slow entries, so the leader sends it each new commit index at once. */
  readonly isWatched?: boolean;
}

export interface Heartbeat extends Envelope {
  readonly type: 'Heartbeat';
  /** The commit index, capped at the last entry that the follower is known to have. */
  readonly leaderCommit: number;
  /** The latest round of leadership confirmation for reads (thesis §6.4), or 0 before the first. */
  readonly readRound: number;
  /** The leader has heard from the follower recently and needs no response. */
  readonly isSilent?: boolean;
  /** The response grants a read lease (`read-lease.ts`). Such a heartbeat is never silent. */
  readonly isLease?: true;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'HeartbeatResponse';
  readonly readRound: number;
}

/** Passed to the follower's core once its server has staged the complete snapshot, before installing it. */
export interface InstallSnapshot extends Envelope {
  readonly type: 'InstallSnapshot';
  readonly snapshot: SnapshotMeta;
}

export interface TimeoutNow extends Envelope {
  readonly type: 'TimeoutNow';
}

/** A follower asks the leader for a read index (thesis §6.4). */
export interface ReadIndex extends Envelope {
  readonly type: 'ReadIndex';
  readonly context: number;
}

export interface ReadIndexResponse extends Envelope {
  readonly type: 'ReadIndexResponse';
  readonly context: number;
  readonly index: number;
  readonly stampMs: number;
}

export type Message =
  | RequestVote
  | RequestVoteResponse
  | AppendEntries
  | AppendEntriesResponse
  | Heartbeat
  | HeartbeatResponse
  | InstallSnapshot
  | TimeoutNow
  | ReadIndex
  | ReadIndexResponse;

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** The volatile state that the caller is notified about. */
export interface SoftState {
  readonly role: Role;
  readonly leaderId: MemberId;
}

/** A read that is safe to answer once `index` is applied. */
export interface ReadState {
  readonly context: number;
  readonly index: number;
  /** The leader's log time when it took the read index, in milliseconds. */
  readonly stampMs: number;
}
