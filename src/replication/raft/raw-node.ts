import { applyConfChange, isVoter, members } from './confchange/apply.ts';
import { decodeConfEntry, encodeConfEntry } from './confchange/encoding.ts';
import type { RaftConfig, Refusal } from './config.ts';
import { CoreNode, type FollowerProgress } from './core-node.ts';
import { countVote, hearsLeader, preCampaign, takeOver } from './election.ts';
import { Raft } from './raft.ts';
import type { Ready } from './ready.ts';
import { isVoteDurable } from './step-follower.ts';
import { confirmsAlone, isIdle, startReadRound, takeRead } from './step-leader.ts';
import { step, tick } from './step.ts';
import { NO_MEMBER, type ConfChange, type ConfState, type MemberId, type Message } from './types.ts';

/** The leader's view of another member. */
export interface PeerProgress extends FollowerProgress {
  readonly nextIndex: number;
  readonly isLearner: boolean;
}

/** Enough time for an election if no disk is slow, given that the ticks of two members can be one apart. */
const TICKS_BETWEEN_CANDIDATES = 2;

/**
 * The public interface of a Raft member. The caller feeds it ticks, messages and proposals. While
 * `hasReady()` is true, the caller takes a `Ready`, carries it out, and reports progress through `persisted`
 * and `applied`.
 */
export class RawNode extends CoreNode<Message> {
  readonly #raft: Raft;
  /** Whether a voter may call `takeOver`. The other one must then learn of every change of the voters, so each is joint. */
  allowsTakeover: () => boolean = () => false;

  constructor(config: RaftConfig) {
    const raft = new Raft(config);
    super(raft);
    this.#raft = raft;
  }

  get votedFor(): MemberId {
    return this.#raft.votedFor;
  }
  /** True if the leader was heard from within the election timeout. Always true on the leader itself. */
  get hearsLeader(): boolean {
    return hearsLeader(this.#raft);
  }
  /** The last index that this member acknowledged, if its disk has since lost that entry; otherwise 0. */
  get lostIndex(): number {
    const { lostIndex, log } = this.#raft;
    return lostIndex > log.lastIndex ? lostIndex : 0;
  }
  /**
   * The election timer: ticks since the last message from the leader, and the timeout. On the leader: ticks
   * since the last quorum check, and the interval between checks.
   */
  get patience(): { readonly elapsed: number; readonly ticks: number } {
    const { role, electionElapsed, electionTimeout, config } = this.#raft;
    return { elapsed: electionElapsed, ticks: role === 'leader' ? config.electionTicks : electionTimeout };
  }
  /**
   * How many ticks the caller can deliver at once while the node is idle; 1 means that every tick matters. A
   * follower that receives the next heartbeat first does not need to wake up for these ticks.
   */
  override get restTicks(): number {
    const { role, restTicks, heartbeatElapsed, electionTimeout, electionElapsed } = this.#raft;
    if (restTicks === 1 || !this.hearsLeader) return 1;
    if (role === 'leader') return isIdle(this.#raft) ? Math.max(1, restTicks - heartbeatElapsed) : 1;
    return role === 'follower' ? Math.min(2 * restTicks, electionTimeout - electionElapsed) : 1;
  }
  /** The target of the leadership transfer in progress. */
  get transferee(): MemberId {
    return this.#raft.transferee;
  }

  /** The configuration in use: the last one in the log, committed or not. */
  confState(): ConfState {
    return this.#raft.conf;
  }

  /** Returns the configuration at `index`, which must not be compacted. */
  confStateAt(index: number): ConfState {
    return this.#raft.confs.at(index);
  }

  /** The replication progress of all members, including this one. Empty unless this member is the leader. */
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

  /**
   * Returns messages that show that this member is alive. They change nothing here and confirm no read, so they are safe to
   * send at any time. The leader's carry the commit index, so that followers apply a long entry at the same time.
   */
  applyHeartbeats(): Message[] {
    const { id: from, role, term, leaderId, tracker, commitIndex } = this.#raft;
    const common = { from, term, readRound: 0 };
    if (role === 'leader')
      return [...tracker.peers].map(({ member: to, matchIndex }) => ({
        ...common,
        type: 'Heartbeat',
        to,
        leaderCommit: Math.min(matchIndex, commitIndex),
      }));
    const mayAnswer = leaderId !== NO_MEMBER && isVoteDurable(this.#raft);
    return mayAnswer ? [{ ...common, type: 'HeartbeatResponse', to: leaderId }] : [];
  }

  // Input of the core.

  /**
   * Advances time by one tick. If `mayCampaign` is false, the member still detects a silent leader but starts
   * no election.
   */
  tick(mayCampaign = true): void {
    tick(this.#raft, mayCampaign);
  }

  /**
   * Handles a message from another member. For a `ReadIndex`, the leader's replica calls `readIndex` instead,
   * because it knows the minimum index of the read.
   */
  step(message: Message): void {
    step(this.#raft, message);
  }

  /** Starts an election now, with a pre-vote. */
  campaign(): void {
    if (this.#raft.role !== 'leader') preCampaign(this.#raft);
  }

  /** Makes one of two voters the only one. The caller must ensure that the other never does the same, and relies on no read lease. */
  takeOver(): void {
    takeOver(this.#raft);
  }

  /** Appends an entry on the leader. Returns the entry's index, or the reason why it was rejected. */
  propose(data: Uint8Array, stampMs: number): number | Refusal {
    const raft = this.#raft;
    if (raft.role !== 'leader') return 'not-leader';
    // A leader that is removing itself hands over too, which needs a successor that has its whole log.
    if (raft.transferee !== NO_MEMBER || !isVoter(raft.conf, raft.id)) return 'transferring';
    return raft.propose(data, stampMs);
  }

  /**
   * Appends a membership change. Only one can be in progress, and only after the leader has committed an
   * entry of its term (§6).
   */
  proposeConfChange(change: ConfChange, stampMs: number): number | Refusal {
    const raft = this.#raft;
    if (raft.role !== 'leader') return 'not-leader';
    if (raft.transferee !== NO_MEMBER) return 'transferring';
    if (!raft.commitIsKnown || raft.confs.activeIndex > raft.commitIndex) return 'conf-change-pending';
    const conf = applyConfChange(raft.conf, change.steps, this.allowsTakeover() ? 0 : 1);
    const data = conf === null ? null : encodeConfEntry({ change, conf });
    // Followers drop messages with an undecodable entry, so such an entry must never enter the log.
    if (data === null || decodeConfEntry(data) === null) return 'invalid';
    return raft.appendOwn('conf-change', data, stampMs);
  }

  /**
   * Requests a read index for the member `from` (default: this member). On the leader, the index is at least
   * `minIndex` and is confirmed by a quorum, or by a lease if the monotonic time `leaseNowMs` is given. Returns false if no leader is known or too many reads are
   * pending.
   */
  readIndex(
    context: number,
    options: { from?: MemberId; minIndex?: number; stampMs?: number; leaseNowMs?: number | undefined } = {},
  ): boolean {
    const raft = this.#raft;
    if (raft.role === 'leader') {
      const { from = raft.id, minIndex = 0, stampMs = raft.log.lastStampMs } = options;
      return takeRead(raft, { context, from, minIndex, stampMs, index: 0 }, options.leaseNowMs);
    }
    if (raft.leaderId === NO_MEMBER) return false;
    raft.askedReads.add(context);
    raft.send({ type: 'ReadIndex', to: raft.leaderId, context });
    return true;
  }

  override confirmsAlone(leaseNowMs?: number): boolean {
    return confirmsAlone(this.#raft, leaseNowMs);
  }

  /** Transfers leadership to a voter (thesis §3.10). Proposals are rejected until the transfer ends. */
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

  /** Reports how many ticks a sync takes, so that a leadership transfer does not time out on slow disks. */
  reportSyncTicks(ticks: number): void {
    this.#raft.syncTicks = ticks;
  }

  /** While this is on, every tick matters, and an idle leader sends heartbeats at the normal interval. */
  suspendIdleMode(isOn: boolean): void {
    this.#raft.restTicks = isOn ? 1 : (this.#raft.config.restTicks ?? 1);
  }

  /** Makes the leader a follower in the same term, for when it can no longer do its work. */
  stepDown(): void {
    if (this.#raft.role === 'leader') this.#raft.becomeFollower(this.#raft.term, NO_MEMBER);
  }

  /**
   * Reports that the leader's process is known to have exited. This cuts the election timeout to a few ticks
   * and allows voting at once. All followers learn this at the same moment, so they campaign one after
   * another to avoid a split vote.
   */
  forgetLeader(): void {
    const raft = this.#raft;
    if (raft.role !== 'follower' || raft.leaderId === NO_MEMBER) return;
    const isBefore = (member: MemberId): boolean =>
      member < raft.id && member !== raft.leaderId && isVoter(raft.conf, member);
    const rank = [...members(raft.conf)].filter(isBefore).length;
    raft.leaderId = NO_MEMBER;
    raft.electionTimeout = Math.min(
      raft.electionTimeout,
      raft.electionElapsed + 1 + rank * TICKS_BETWEEN_CANDIDATES,
    );
  }

  /** Before the first term, restarts the election timer once with `ticks` in place of a longer `electionTicks`. */
  shortenFirstTimeout(ticks: number): void {
    const raft = this.#raft;
    if (raft.term === 0 && ticks < raft.config.electionTicks) raft.resetElectionTimer(ticks);
  }

  // Output of the core.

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
