import { assert } from '../base/assert.ts';
import { isJoint, isVoter, leaveJoint } from './confchange/apply.ts';
import { decodeConfEntry, encodeConfEntry } from './confchange/encoding.ts';
import { ConfHistory } from './conf-history.ts';
import type { RaftConfig } from './config.ts';
import { CoreState } from './core-state.ts';
import { AskedReads, ReadOnly } from './read-only.ts';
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

/** A message without what every message has; the sender and its term are filled in. */
export type Outgoing = Message extends infer M
  ? M extends Message
    ? Omit<M, 'from' | 'term'>
    : never
  : never;

/**
 * The state of one Raft member, and the changes to it that do not depend on a role (paper, figure 2). The `step-*`
 * files say what each role does with a message; `RawNode` wraps it all up for the outside.
 */
export class Raft extends CoreState<Message> {
  readonly id: MemberId;
  readonly config: Omit<RaftConfig, 'initial'>;
  readonly confs: ConfHistory;
  readonly tracker: Tracker;
  readonly readOnly = new ReadOnly();

  role: Role = 'follower';
  leaderId: MemberId = NO_MEMBER;
  /** A leader told this member that it has acknowledged entries up to here, and its log ended before. */
  lostIndex = 0;

  /** Ticks since the last sign of a leader, or, as leader, since the last check of the quorum. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** Drawn anew for every wait, from [electionTicks, 2 × electionTicks). */
  electionTimeout = 0;
  /** Answers of this campaign; each member's first one counts. */
  votes = new Map<MemberId, boolean>();
  /** Where leadership is being handed to, and for how many ticks so far (thesis §3.10). */
  transferee: MemberId = NO_MEMBER;
  transferElapsed = 0;
  readonly askedReads = new AskedReads();

  constructor({ initial, ...config }: RaftConfig) {
    super(initial);
    this.id = config.id;
    this.config = config;
    this.confs = new ConfHistory(initial.appliedIndex, initial.confState);
    this.tracker = new Tracker(config.id, config);
    for (const entry of initial.entries) {
      if (entry.index > initial.appliedIndex) this.#activate(entry);
    }
    this.becomeFollower(this.term, NO_MEMBER);
  }

  get conf(): ConfState {
    return this.confs.active;
  }

  /**
   * Whether this member may start elections. Also when only the committed configuration has it as a voter: if the
   * newer one is on this server alone, nobody else can win (thesis §4.2.2).
   */
  get promotable(): boolean {
    const votes = isVoter(this.conf, this.id) || isVoter(this.confs.at(this.commitIndex), this.id);
    return votes && this.pendingSnapshot === null;
  }

  /** Whether this leader has committed an entry of its own term, and so knows what is committed (§8). */
  get commitIsKnown(): boolean {
    return this.log.termAt(this.commitIndex) === this.term;
  }

  get peers(): Iterable<Progress> {
    return this.tracker.peers;
  }

  peer(member: MemberId): Progress | undefined {
    return this.tracker.get(member);
  }

  /**
   * For what promises nothing that is on this server's disk alone:
   * - pre-votes, both ways: they change neither term nor vote;
   * - what a leader sends: its term and own vote were durable before it could win, and of its own log it promises
   *   nothing (an entry that it loses in a crash is never replaced by another of the same term, as it would have to
   *   win a later one first); it counts its own copy when that is durable (thesis §10.2.1);
   * - answers to heartbeats while the term and vote on disk are those in memory.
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
   * For what the receiver counts on after a crash here:
   * - votes (§5.2: at most one a term), and the request for them, with which a candidate votes for itself;
   * - acknowledgements of entries and snapshots (§5.3: a committed entry is on a majority of disks);
   * - refusals, which tell only a term, go along in the same order;
   * - answers to heartbeats in a term, or after a vote, that is not durable: they confirm a leader to its readers, and
   *   a member that forgot its term could confirm an old leader after it has helped a new one.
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

  /** Changes nothing but the role: neither term nor vote (thesis §9.6). */
  becomePreCandidate(): void {
    this.role = 'pre-candidate';
    this.leaderId = NO_MEMBER;
    this.votes = new Map();
    this.resetElectionTimer();
  }

  becomeCandidate(): void {
    this.#reset(this.term + 1);
    this.role = 'candidate';
    this.votedFor = this.id;
  }

  becomeLeader(): void {
    assert(this.role === 'candidate', 'only a candidate becomes the leader');
    this.#reset(this.term);
    this.role = 'leader';
    this.leaderId = this.id;
    this.tracker.reset(this.conf, this.log.lastIndex);
    // Nothing of an earlier term is committed by counting (§5.4.2): this entry carries them along.
    this.appendOwn('normal', new Uint8Array(0), this.log.lastStampMs);
  }

  resetElectionTimer(): void {
    const { prng, electionTicks } = this.config;
    this.electionElapsed = 0;
    this.electionTimeout = electionTicks + prng.below(electionTicks);
  }

  #reset(term: number): void {
    assert(term >= this.term, 'the term never falls');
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

  /** A configuration is used from its entry on, committed or not (§6). */
  #activate(entry: Entry): void {
    if (entry.type !== 'conf-change') return;
    const decoded = decodeConfEntry(entry.data);
    assert(decoded !== null, `the change at ${entry.index} was checked before it was appended`);
    this.confs.append(entry.index, decoded.conf);
    this.#confChanged();
  }

  #confChanged(): void {
    // A new member is first sent the entry that made it one.
    if (this.role === 'leader') this.tracker.follow(this.conf, this.log.lastIndex - 1);
  }

  /** As leader: commits what a quorum holds, if it is of the own term (§5.3, §5.4.2). */
  maybeCommit(): void {
    const index = this.tracker.committedIndex(this.conf, this.persistedIndex);
    if (index <= this.commitIndex || this.log.termAt(index) !== this.term) return;
    this.commitTo(index);
    if (this.readOnly.count > 0) this.readOnly.commitKnown(this.commitIndex);
    this.#confCommitted();
  }

  #confCommitted(): void {
    // So it is but for the moments after a change.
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

  /** A leader that is no member any more has told the others of it, and steps down (§6). */
  #leave(): void {
    let best: { member: MemberId; matchIndex: number } | null = null;
    for (const { member, matchIndex } of this.tracker.peers) {
      const told = Math.min(matchIndex, this.commitIndex);
      this.sendAppend(member, told, this.log.termAt(told) ?? 0, [], told);
      if (this.conf.voters.includes(member) && matchIndex > (best?.matchIndex ?? -1))
        best = { member, matchIndex };
    }
    if (best?.matchIndex === this.log.lastIndex) this.send({ type: 'TimeoutNow', to: best.member });
    this.becomeFollower(this.term, NO_MEMBER);
  }

  override restore(snapshot: SnapshotMeta): void {
    super.restore(snapshot);
    this.confs.reset(snapshot.index, snapshot.confState);
  }
}
