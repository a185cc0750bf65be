import { applyConfChange, isVoter, members } from './confchange/apply.ts';
import { decodeConfEntry, encodeConfEntry } from './confchange/encoding.ts';
import type { RaftConfig, Refusal } from './config.ts';
import { CoreNode, type FollowerProgress } from './core-node.ts';
import { countVote, hearsLeader, preCampaign } from './election.ts';
import { Raft } from './raft.ts';
import type { Ready } from './ready.ts';
import { isVoteDurable } from './step-follower.ts';
import { isAtRest, startReadRound, takeRead } from './step-leader.ts';
import { step, tick } from './step.ts';
import { NO_MEMBER, type ConfChange, type ConfState, type MemberId, type Message } from './types.ts';

/** A leader's view of another member. */
export interface PeerProgress extends FollowerProgress {
  readonly nextIndex: number;
  readonly isLearner: boolean;
}

/** Enough for an election when no disk is slow; the ticks of two members are up to one apart. */
const TICKS_BETWEEN_CANDIDATES = 2;

/**
 * A Raft member as a program drives it: give it ticks, messages and proposals; while `hasReady()`, take a `Ready`,
 * do what it says, and report back through `persisted` and `applied`.
 */
export class RawNode extends CoreNode<Message> {
  readonly #raft: Raft;

  constructor(config: RaftConfig) {
    const raft = new Raft(config);
    super(raft);
    this.#raft = raft;
  }

  get votedFor(): MemberId {
    return this.#raft.votedFor;
  }
  /** Whether the leader was heard of within the election timeout; one hears itself as long as it leads. */
  get hearsLeader(): boolean {
    return hearsLeader(this.#raft);
  }
  /** The last entry that this member has acknowledged, where its disk has lost that since; else 0. */
  get lostIndex(): number {
    const { lostIndex, log } = this.#raft;
    return lostIndex > log.lastIndex ? lostIndex : 0;
  }
  /**
   * Ticks since a sign of the leader, and how many without one end in an election; for a leader: since it last checked that it
   * reaches a quorum, and when it does so next.
   */
  get patience(): { readonly elapsed: number; readonly ticks: number } {
    const { role, electionElapsed, electionTimeout, config } = this.#raft;
    return { elapsed: electionElapsed, ticks: role === 'leader' ? config.electionTicks : electionTimeout };
  }
  /**
   * How many ticks may pass at once as long as nothing happens but time; 1: each counts. A follower that hears the next heartbeat before
   * that need not wake up for them.
   */
  override get restTicks(): number {
    const { role, config, heartbeatElapsed, electionTimeout, electionElapsed } = this.#raft;
    const { restTicks = 1 } = config;
    if (restTicks === 1 || !this.hearsLeader) return 1;
    if (role === 'leader') return isAtRest(this.#raft) ? Math.max(1, restTicks - heartbeatElapsed) : 1;
    return role === 'follower' ? Math.min(2 * restTicks, electionTimeout - electionElapsed) : 1;
  }
  /** Where leadership is being handed to. */
  get transferee(): MemberId {
    return this.#raft.transferee;
  }

  /** The configuration in use: the last one in the log, committed or not. */
  confState(): ConfState {
    return this.#raft.conf;
  }

  /** The configuration at an index from the last compaction on. */
  confStateAt(index: number): ConfState {
    return this.#raft.confs.at(index);
  }

  /** What a leader knows of all members, itself included; anybody else knows nothing. */
  progress(): readonly PeerProgress[] {
    const raft = this.#raft;
    if (raft.role !== 'leader') return [];
    const rows: PeerProgress[] = [...raft.tracker.peers].map(
      ({ member, state, matchIndex, nextIndex, isActive }) => ({
        member,
        state,
        matchIndex,
        nextIndex,
        recentActive: isActive,
        isLearner: !isVoter(raft.conf, member),
      }),
    );
    if (!members(raft.conf).has(raft.id)) return rows;
    rows.push({
      member: raft.id,
      state: 'replicate',
      matchIndex: raft.persistedIndex,
      nextIndex: raft.log.lastIndex + 1,
      recentActive: true,
      isLearner: !isVoter(raft.conf, raft.id),
    });
    return rows.sort((a, b) => a.member - b.member);
  }

  /** Messages that say no more than that this member lives: they commit nothing and confirm no read, and may be sent at any time. */
  applyHeartbeats(): Message[] {
    const { id: from, role, term, leaderId, tracker } = this.#raft;
    const common = { from, term, readRound: 0 };
    if (role === 'leader')
      return [...tracker.peers].map(({ member: to }) => ({
        ...common,
        type: 'Heartbeat',
        to,
        leaderCommit: 0,
      }));
    const mayAnswer = leaderId !== NO_MEMBER && isVoteDurable(this.#raft);
    return mayAnswer ? [{ ...common, type: 'HeartbeatResponse', to: leaderId }] : [];
  }

  // What happens to a member.

  /** `mayCampaign`: false keeps it from asking for votes; it must notice all the same when its leader falls silent. */
  tick(mayCampaign = true): void {
    tick(this.#raft, mayCampaign);
  }

  /** Takes a message of another member. For a `ReadIndex`, the leader's replica calls `readIndex`: it knows what else the read must include. */
  step(message: Message): void {
    step(this.#raft, message);
  }

  /** Starts an election now, with a pre-vote. */
  campaign(): void {
    if (this.#raft.role !== 'leader') preCampaign(this.#raft);
  }

  /** Appends as the leader. Gives the entry's index, or why it was surely not taken. */
  propose(data: Uint8Array, stampMs: number): number | Refusal {
    const raft = this.#raft;
    if (raft.role !== 'leader') return 'not-leader';
    if (raft.transferee !== NO_MEMBER) return 'transferring';
    return raft.propose(data, stampMs);
  }

  /** Appends a change of the membership; one at a time, and only once the log of earlier terms is settled (§6). */
  proposeConfChange(change: ConfChange, stampMs: number): number | Refusal {
    const raft = this.#raft;
    if (raft.role !== 'leader') return 'not-leader';
    if (raft.transferee !== NO_MEMBER) return 'transferring';
    if (!raft.commitIsKnown || raft.confs.activeIndex > raft.commitIndex) return 'conf-change-pending';
    const conf = applyConfChange(raft.conf, change.steps);
    const data = conf === null ? null : encodeConfEntry({ change, conf });
    // Followers drop a message with an entry that they cannot read: there must be none in the log.
    if (data === null || decodeConfEntry(data) === null) return 'invalid';
    return raft.appendOwn('conf-change', data, stampMs);
  }

  /**
   * Asks for a read index, on behalf of `from` (this member by default). As leader: at least `minIndex`, confirmed by
   * a quorum. False when there is no leader to ask, or too many wait.
   */
  readIndex(
    context: number,
    options: { from?: MemberId; minIndex?: number; stampMs?: number } = {},
  ): boolean {
    const raft = this.#raft;
    if (raft.role === 'leader') {
      const { from = raft.id, minIndex = 0, stampMs = raft.log.lastStampMs } = options;
      return takeRead(raft, { context, from, minIndex, stampMs, index: 0 });
    }
    if (raft.leaderId === NO_MEMBER) return false;
    raft.askedReads.add(context);
    raft.send({ type: 'ReadIndex', to: raft.leaderId, context });
    return true;
  }

  /** As leader, hands leadership to a voter (thesis §3.10). Proposals are refused until then, or until it failed. */
  transferLeadership(to: MemberId): boolean {
    const raft = this.#raft;
    const progress = raft.tracker.get(to);
    if (raft.role !== 'leader' || progress === undefined || !raft.conf.voters.includes(to)) return false;
    raft.transferee = to;
    raft.transferElapsed = 0;
    if (progress.matchIndex === raft.log.lastIndex) raft.send({ type: 'TimeoutNow', to });
    else raft.appendsDue = true;
    return true;
  }

  /** A leader that cannot do its work any more becomes a follower in the same term. */
  stepDown(): void {
    if (this.#raft.role === 'leader') this.#raft.becomeFollower(this.#raft.term, NO_MEMBER);
  }

  /**
   * The leader's process is surely gone: the wait for it is cut to a few ticks, and others may be helped at once. All hear of it
   * at the same moment, so they ask for votes one after the other: who asked together could split the votes.
   */
  forgetLeader(): void {
    const raft = this.#raft;
    if (raft.role !== 'follower' || raft.leaderId === NO_MEMBER) return;
    const isBefore = (member: MemberId): boolean =>
      member < raft.id && member !== raft.leaderId && isVoter(raft.conf, member);
    const place = [...members(raft.conf)].filter(isBefore).length;
    raft.leaderId = NO_MEMBER;
    raft.electionTimeout = Math.min(
      raft.electionTimeout,
      raft.electionElapsed + 1 + place * TICKS_BETWEEN_CANDIDATES,
    );
  }

  // What a member wants done.

  override hasReady(): boolean {
    const { role, readOnly } = this.#raft;
    return super.hasReady() || (role === 'leader' && readOnly.count > 0 && readOnly.roundDue);
  }

  override ready(): Ready {
    const { role, readOnly } = this.#raft;
    if (role === 'leader' && readOnly.count > 0) startReadRound(this.#raft);
    return super.ready();
  }

  override persisted(seq: number): void {
    super.persisted(seq);
    const raft = this.#raft;
    if (raft.role === 'leader') raft.maybeCommit();
    else if (raft.role === 'candidate' && isVoteDurable(raft)) countVote(raft, raft.id, true);
  }

  override compact(index: number): void {
    super.compact(index);
    this.#raft.confs.compact(index);
  }
}
