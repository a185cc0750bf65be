import { assert } from '../../base/assert.ts';
import { isJoint, isVoter, leaveJoint, soleVoter } from './confchange/apply.ts';
import { decodeConfEntry, encodeConfEntry } from './confchange/encoding.ts';
import { ConfHistory } from './conf-history.ts';
import type { RaftConfig } from './config.ts';
import { CoreState } from './core-state.ts';
import { ReadLease } from './read-lease.ts';
import { AskedReads, ReadOnly } from './read-only.ts';
import { forceCommitTo } from './replication.ts';
import type { Progress } from './tracker/progress.ts';
import { Tracker } from './tracker/tracker.ts';
import {
  NO_MEMBER,
  type ConfState,
  type Entry,
  type MemberId,
  type Message,
  type Role,
  type SnapshotMeta,
} from './types.ts';

/** After failed elections, a candidate waits up to this many times as long, which makes another split vote less likely. */
const BACKOFF_MAX = 4;

/** A message without its sender and term, which `send` fills in. */
export type Outgoing = Message extends infer M
  ? M extends Message
    ? Omit<M, 'from' | 'term'>
    : never
  : never;

/**
 * The state of one Raft member, and the transitions that do not depend on its role (paper, figure 2). The
 * `step-*` files define how each role handles messages, and `RawNode` is the public interface.
 */
export class Raft extends CoreState<Message> {
  readonly id: MemberId;
  readonly config: Omit<RaftConfig, 'initial'>;
  readonly confs: ConfHistory;
  readonly tracker: Tracker;
  readonly readOnly = new ReadOnly();
  readonly lease = new ReadLease();

  role: Role = 'follower';
  leaderId: MemberId = NO_MEMBER;
  /** An index that this member acknowledged according to the leader, but that is missing from its log. */
  lostIndex = 0;

  /** Ticks since the last message from the leader or, on the leader, since the last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** The current election timeout, drawn from [electionTicks, 2 × electionTicks) at every timer reset. */
  electionTimeout = 0;
  /** The responses to this term's vote requests, and to the latest pre-vote requests. */
  votes = new Map<MemberId, boolean>();
  preVotes = new Map<MemberId, boolean>();
  /** How many ticks the last sync took, as reported by the caller. */
  syncTicks = 0;
  /** `config.restTicks`, or 1 while the caller has suspended the idle mode. */
  restTicks: number;
  /** The target of the leadership transfer in progress, and the ticks since it began (thesis §3.10). */
  transferee: MemberId = NO_MEMBER;
  transferElapsed = 0;
  readonly askedReads = new AskedReads();
  /** True from a restart until this member hears from a leader or starts an election. Its disk may be an older copy. */
  mayBeOutdated: boolean;

  constructor({ initial, ...config }: RaftConfig) {
    super(initial);
    this.id = config.id;
    this.config = config;
    this.restTicks = config.restTicks ?? 1;
    this.mayBeOutdated = this.term > 0;
    this.confs = new ConfHistory(initial.appliedIndex, initial.confState);
    this.tracker = new Tracker(config.id, config);
    for (const entry of [...(initial.stored?.changes ?? []), ...initial.entries]) {
      if (entry.index > initial.appliedIndex) this.#activate(entry);
    }
    this.becomeFollower(this.term, NO_MEMBER);
  }

  get conf(): ConfState {
    return this.confs.active;
  }

  /**
   * True if this member can start elections. That includes a member that is a voter only in the committed
   * configuration: if the newer configuration exists only on this server, no other server can win (thesis
   * §4.2.2).
   */
  get promotable(): boolean {
    const votes = isVoter(this.conf, this.id) || isVoter(this.confs.at(this.commitIndex), this.id);
    return votes && this.pendingSnapshot === null;
  }

  /**
   * True while this member can win the current term. A candidate that has timed out and asks for pre-votes still can, because
   * its term and log are unchanged. A vote therefore counts however long the voter's disk takes.
   */
  get awaitsVotes(): boolean {
    return this.role === 'candidate' || (this.role === 'pre-candidate' && this.votes.has(this.id));
  }

  /** True once this leader has committed an entry of its own term, so that its commit index is current (§8). */
  get commitIsKnown(): boolean {
    return this.log.termAt(this.commitIndex) === this.term;
  }

  /**
   * A sole voter sends only committed entries, which costs its clients nothing. Its learners then know that all of their entries are
   * committed, so they give up none to an older copy of that voter.
   */
  override get sendableIndex(): number {
    return soleVoter(this.conf) === this.id ? this.commitIndex : this.log.lastIndex;
  }

  get peers(): Iterable<Progress> {
    return this.tracker.peers;
  }

  peer(member: MemberId): Progress | undefined {
    return this.tracker.get(member);
  }

  /**
   * Sends a message that does not depend on this server's disk:
   * - pre-vote requests and responses, which change neither term nor vote;
   * - the leader's messages. Its term and vote were durable before it won, and it counts its own copy of an
   *   entry only once that is durable (thesis §10.2.1). An entry that it loses in a crash is never replaced
   *   by another of the same term, because it would have to win a later term first;
   * - heartbeat responses, while the term and vote on disk equal those in memory.
   */
  send(message: Outgoing): void {
    this.messages.push({ ...message, from: this.id, term: this.term });
  }

  override sendAppend(
    to: MemberId,
    prevLogIndex: number,
    prevLogTerm: number,
    entries: readonly Entry[],
    leaderCommit: number,
  ): void {
    const { id: from, term } = this;
    this.messages.push({
      type: 'AppendEntries',
      from,
      to,
      term,
      prevLogIndex,
      prevLogTerm,
      entries,
      leaderCommit,
    });
  }

  /**
   * Sends a message after pending changes are durable, because the receiver relies on it surviving a crash:
   * - votes (§5.2: at most one per term) and vote requests, which imply the candidate's own vote;
   * - acknowledgements of entries and snapshots (§5.3: a committed entry is on a majority of disks);
   * - rejections, to keep them in order with the other responses;
   * - heartbeat responses while the term or vote is not durable. They confirm leadership for reads, and a
   *   member that lost its term could confirm an old leader after voting for a new one.
   */
  sendAfterAppend(message: Outgoing): void {
    this.messagesAfterAppend.push({ ...message, from: this.id, term: this.term });
  }

  override answerAppend(
    to: MemberId,
    success: boolean,
    index: number,
    hintIndex: number,
    hintTerm: number,
  ): void {
    const { id: from, term } = this;
    this.messagesAfterAppend.push({
      type: 'AppendEntriesResponse',
      from,
      to,
      term,
      success,
      index,
      hintIndex,
      hintTerm,
    });
  }

  // Roles (paper §5.1, §5.2).

  becomeFollower(term: number, leaderId: MemberId): void {
    this.#reset(term);
    this.role = 'follower';
    this.leaderId = leaderId;
  }

  /** Changes only the role; the term and vote stay the same (thesis §9.6). */
  becomePreCandidate(): void {
    this.role = 'pre-candidate';
    this.leaderId = NO_MEMBER;
    this.preVotes = new Map();
    this.resetElectionTimer();
  }

  /**
   * A quorum that returns from older copies of its disks has forgotten the terms since then. If it used one of them again, different
   * entries would have the same index and term (§5.3). So the first election after a restart skips a random number of terms.
   */
  becomeCandidate(): void {
    const { termStepMax = 1, prng } = this.config;
    // Every leader appends an entry, so the terms since the last one were failed elections, or skipped by a server that may be outdated.
    const failures = this.term - this.log.lastTerm;
    const skipped = this.mayBeOutdated && termStepMax > 1 ? prng.below(termStepMax) : 0;
    this.mayBeOutdated = false;
    this.#reset(this.term + 1 + skipped);
    this.role = 'candidate';
    this.votedFor = this.id;
    this.electionTimeout *= Math.min(2 ** failures, BACKOFF_MAX);
  }

  becomeLeader(): void {
    assert(this.awaitsVotes, 'only a candidate becomes the leader');
    this.#reset(this.term);
    this.role = 'leader';
    this.leaderId = this.id;
    this.tracker.reset(this.conf, this.log.lastIndex);
    // A takeover appends its entry as a candidate.
    this.uncommittedBytes = this.log.bytesOfTerm(this.term, this.commitIndex + 1, this.log.lastIndex + 1);
    // Entries of earlier terms cannot be committed by counting replicas (§5.4.2). This no-op commits them.
    this.appendOwn('normal', new Uint8Array(0), this.log.lastStampMs);
  }

  resetElectionTimer(ticks = this.config.electionTicks): void {
    this.electionElapsed = 0;
    this.electionTimeout = ticks + this.config.prng.below(ticks);
  }

  #reset(term: number): void {
    assert(term >= this.term, 'the term never decreases');
    if (term !== this.term) {
      this.term = term;
      this.votedFor = NO_MEMBER;
    }
    this.leaderId = NO_MEMBER;
    this.votes = new Map();
    this.transferee = NO_MEMBER;
    this.uncommittedBytes = 0;
    this.heartbeatElapsed = 0;
    this.appendsDue = false;
    this.readOnly.reset();
    this.lease.reset();
    this.askedReads.clear();
    this.resetElectionTimer();
  }

  // The log.

  override append(entry: Entry): void {
    super.append(entry);
    this.#activate(entry);
  }

  override truncateFrom(index: number): void {
    super.truncateFrom(index);
    if (this.confs.truncateFrom(index)) this.#confChanged();
  }

  /** A configuration takes effect when its entry is appended, whether or not it is committed (§6). */
  #activate(entry: Entry): void {
    if (entry.type !== 'conf-change') return;
    const decoded = decodeConfEntry(entry.data);
    assert(decoded !== null, `the change at ${entry.index} was checked before it was appended`);
    this.confs.append(entry.index, decoded.conf);
    this.#confChanged();
  }

  #confChanged(): void {
    // Replication to a new member starts at the entry that added it.
    if (this.role === 'leader') this.tracker.follow(this.conf, this.log.lastIndex - 1);
  }

  /** On the leader, commits the highest entry of the current term that a quorum has stored (§5.3, §5.4.2). */
  maybeCommit(): void {
    const index = this.tracker.committedIndex(this.conf, this.persistedIndex);
    if (index <= this.commitIndex || this.log.termAt(index) !== this.term) return;
    this.commitTo(index);
    if (soleVoter(this.conf) === this.id) this.appendsDue = true;
    if (this.readOnly.count > 0) this.readOnly.commitKnown(this.commitIndex);
    this.#confCommitted();
  }

  #confCommitted(): void {
    // The common case: no membership change is in progress.
    if (!isJoint(this.conf) && isVoter(this.conf, this.id)) return;
    if (this.confs.activeIndex > this.commitIndex) return;
    if (isJoint(this.conf)) {
      const change = { steps: [], context: new Uint8Array(0) };
      const data = encodeConfEntry({ change, conf: leaveJoint(this.conf) });
      this.appendOwn('conf-change', data, this.log.lastStampMs);
      this.maybeCommit();
    } else {
      this.#leave();
    }
  }

  /** A leader that is no longer a voter sends the final commit index to the others and steps down (§6). */
  #leave(): void {
    const peers = [...this.tracker.peers];
    for (const peer of peers) forceCommitTo(this, peer);
    const successor = peers.find(
      ({ member, matchIndex }) => this.conf.voters.includes(member) && matchIndex === this.log.lastIndex,
    );
    if (successor !== undefined) this.send({ type: 'TimeoutNow', to: successor.member });
    this.becomeFollower(this.term, NO_MEMBER);
  }

  override restore(snapshot: SnapshotMeta): void {
    super.restore(snapshot);
    this.confs.reset(snapshot.index, snapshot.confState);
  }
}
