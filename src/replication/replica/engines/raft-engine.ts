import { supports } from '../../../common/releases.ts';
import { isRaftMessage, type PeerIdentity, type PeerMessage } from '../../net/transport.ts';
import { soleVoter } from '../../raft/confchange/apply.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { NO_MEMBER, serverOf, type ConfState, type Entry, type MemberId } from '../../raft/types.ts';
import { Succession } from '../fitness/succession.ts';
import { Histories } from '../integrity/histories.ts';
import {
  encodeRecord,
  holdsCommands,
  type BindRecord,
  type FoundRecord,
  type MembersRecord,
} from '../log/envelope.ts';
import type { AddressBook } from '../members/address-book.ts';
import { AddressRecorder } from '../members/address-recorder.ts';
import { beginChange, type ChangeAnswer, type MemberChange } from '../members/changes.ts';
import { isBlankLog } from '../members/cluster-release.ts';
import { Founding } from '../members/founding.ts';
import { handOver } from '../members/hand-over.ts';
import { Joining } from '../members/joining.ts';
import { foundingConf, membersOf, refusalOf, type Membership } from '../members/membership.ts';
import { Moving } from '../members/moving.ts';
import { Takeover } from '../members/takeover.ts';
import { timelineOf, type LogPosition, type Timeline } from '../members/timeline.ts';
import { VoteAssigner } from '../members/vote-assigner.ts';
import type { EngineParts, Loop, ReplicaEngine } from './replica-engine.ts';
import { VoteHold } from './vote-hold.ts';
import type { Voters } from '../members/voters.ts';

export interface RaftParts extends EngineParts {
  readonly node: RawNode;
  readonly membership: Membership;
  readonly addressBook: AddressBook;
}

/**
 * The Raft engine. The members elect the leader, and the log records the cluster's bootstrap and all
 * membership changes.
 */
export class RaftEngine implements ReplicaEngine {
  readonly node: RawNode;
  readonly histories: Histories;
  readonly takeover: Takeover;
  readonly #parts: RaftParts;
  readonly #loop: Loop;
  readonly #founding: Founding;
  readonly #joining: Joining;
  readonly #moving: Moving;
  readonly #recorder: AddressRecorder;
  readonly #votes: VoteAssigner;
  readonly #succession: Succession;
  readonly #voteHold: VoteHold;
  /** Called when a later incarnation of this server has taken over. */
  onReplaced: () => void = () => undefined;
  #wasReplaced = false;
  /** The directory id that each admitted peer sent in its handshake. */
  readonly #identities = new Map<MemberId, string>();

  constructor(parts: RaftParts, loop: Loop) {
    this.node = parts.node;
    this.#parts = parts;
    this.#loop = loop;
    this.#founding = new Founding(parts);
    this.histories = new Histories(parts, loop.damage);
    const logTimeMs = (): number => loop.logTime.nowMs();
    this.#moving = new Moving({ ...parts, logTimeMs });
    this.#recorder = new AddressRecorder({ ...parts, logTimeMs });
    this.#joining = new Joining({
      ...parts,
      logTimeMs,
      entryOf: (server) => parts.addressBook.entryOf(server),
      isThere: (member) => this.#moving.isThere(member),
    });
    const takeover = (this.takeover = new Takeover({
      ...parts,
      recorder: this.#recorder,
      clusterId: () => this.clusterId,
      isSupported: () => supports(loop.release.current, 'witnesses'),
      isFit: () => loop.damage.error === null && this.node.lostIndex === 0 && this.#succession.mayCampaign,
      holdsVote: () => this.#voteHold.isActive,
      schedule: loop.schedule,
    }));
    this.node.allowsTakeover = () => takeover.isPossible;
    this.#votes = new VoteAssigner({ ...parts, logTimeMs, takeover, recorder: this.#recorder });
    this.#succession = new Succession(parts, loop.fitness);
    this.#voteHold = new VoteHold(parts.clock, (message) => {
      loop.schedule();
      this.onMessage(message.from, message);
    });
  }

  get clusterId(): string {
    return this.#parts.membership.clusterId;
  }

  /** Whether a later incarnation of this server has taken over its vote. */
  get isReplaced(): boolean {
    return this.#moving.isReplaced;
  }

  get ownAddress(): AddressBook['own'] {
    return this.#parts.addressBook.own;
  }

  get voters(): Voters {
    const { voters } = this.node.confStateAt(this.node.lastIndex);
    return { members: voters, quorum: Math.floor(voters.length / 2) + 1 };
  }

  get members(): readonly MemberId[] {
    return membersOf(this.node.confState());
  }

  /** The history that this server has applied. After a start or with a backlog, it can end before `acknowledged`. */
  get timeline(): Timeline {
    return timelineOf(this.#parts.store);
  }

  /**
   * The last entry of this server's log that it has reason to consider acknowledged: the last committed one. With a single
   * voter, it is the last one of all, because that voter commits whatever it has stored.
   */
  get acknowledged(): LogPosition {
    const { node } = this;
    const index = soleVoter(node.confState()) === NO_MEMBER ? node.commitIndex : node.lastIndex;
    return { term: node.termAt(index) ?? 0, index };
  }

  start(): void {
    const { node } = this;
    if (node.term > 0) this.#voteHold.begin();
    if (node.confState().voters.length === 1 && this.#founding.mayElect(node.lastIndex)) node.campaign();
  }

  stop(): void {
    this.#voteHold.stop();
  }

  pass(ticks: number): void {
    const { node } = this;
    // Candidates campaign one after another. Waiting for the same hold would make them split the vote.
    if (node.leaderId === NO_MEMBER && this.#voteHold.isActive) return;
    for (let tick = 0; tick < ticks; tick++)
      node.tick(this.#succession.mayCampaign && this.#founding.mayElect(node.lastIndex));
  }

  poll(nowMs: number): void {
    const { node } = this;
    const { options, wal } = this.#parts;
    node.reportSyncTicks(Math.floor(wal.lastSyncMs / options.tickMs));
    const { damage, fitness } = this.#loop;
    if (node.role === 'leader') fitness.survey(nowMs, this);
    node.suspendIdleMode(fitness.isMeasuring(nowMs));
    this.#succession.tick(nowMs);
    if (damage.isQuarantined) return;
    this.#moving.tick();
    this.#joining.tick();
    this.#recorder.tick();
    this.takeover.tick(nowMs);
    this.#votes.tick();
    if (this.#wasReplaced || !this.isReplaced) return;
    this.#wasReplaced = true;
    this.onReplaced();
  }

  /** On the leader, appends the pending bootstrap and binding records. */
  beginTurn(): void {
    const { node } = this;
    if (node.role !== 'leader' || this.#founding.unbound.size === 0 || this.#loop.damage.isQuarantined)
      return;
    for (const record of this.#founding.records(node.term, this.#parts.prng)) {
      // The version comes first, so that no leader inherits a cluster without it.
      if (record.record === 'found' && isBlankLog(node, holdsCommands))
        this.#loop.release.found(this.members);
      this.#append(record);
    }
  }

  get heartbeatIntervalMs(): number {
    return this.#parts.options.heartbeatIntervalMs;
  }

  sendHeartbeats(send: (to: MemberId, message: PeerMessage) => void): void {
    for (const message of this.node.applyHeartbeats()) send(message.to, message);
  }

  status(): ReturnType<ReplicaEngine['status']> {
    const { node } = this;
    const conf = node.confState();
    return {
      role: node.role,
      voters: conf.voters.map(serverOf),
      learners: conf.learners.map(serverOf),
      members: [...new Set([...membersOf(conf), ...this.#parts.membership.known])],
      waiting:
        (this.isReplaced ? 'to be stopped: this server has moved and its replacement has all data' : '') ||
        (node.lastIndex === 0 && this.#founding.waiting) ||
        this.#joining.waiting,
    };
  }

  handOver(): boolean {
    return handOver(this.node);
  }

  onLeaderChange(leader: number | null): void {
    this.#parts.logger.info(
      { term: this.node.term, leader },
      leader === null ? 'no leader is known' : `server ${leader} is the leader`,
    );
  }

  /** On the leader: starts a change, or reports its progress. `deadlineMs` is on the monotonic clock. */
  changeMembers(change: MemberChange, deadlineMs: number, done: (answer: ChangeAnswer) => void): void {
    const { requests, logTime, schedule } = this.#loop;
    const { node, addressBook, membership } = this.#parts;
    requests.readBarrier(deadlineMs, ({ ok }) => {
      if (!ok) return done({ state: 'not-yet', reason: 'a majority of the servers is not responding' });
      const state = { known: membership.known, logTimeMs: logTime.nowMs() };
      const prefer = (spare: MemberId): void => this.#votes.prefer(spare);
      done(beginChange(change, { node, addressBook, prefer, recorder: this.#recorder, ...state }));
      schedule();
    });
  }

  // Peer connections and messages.

  admit(peer: PeerIdentity, self: PeerIdentity): string | null {
    const { identity, membership } = this.#parts;
    const conf = this.node.confState();
    const incarnation = membership.incarnationOf(peer.member) ?? identity.pinOf(peer.member);
    const refusal = refusalOf(peer, self, { incarnation, conf }) ?? this.#loop.release.admit(peer);
    if (this.node.lastIndex === 0) this.#founding.hear(peer);
    if (refusal !== null) return refusal;
    // Pin the data directories of members only. The directory of a rebuilt server is first recorded in the log: see
    // `#join`.
    if (membersOf(conf).includes(peer.member)) this.#founding.meet(peer);
    this.#identities.set(peer.member, peer.incarnation);
    if (
      peer.place !== undefined &&
      this.#parts.addressBook.isUsableAddress(serverOf(peer.member), peer.place)
    ) {
      this.#parts.addressBook.hear(peer.member, peer.place);
      this.#recorder.hear(peer.member, peer.place);
    }
    return null;
  }

  onConnected(peer: MemberId): void {
    const { firstElectionTimeoutMs = Infinity, tickMs } = this.#parts.options;
    if (this.#founding.onConnected(peer))
      this.node.shortenFirstTimeout(Math.ceil(firstElectionTimeoutMs / tickMs));
    this.#joining.onConnected(peer);
  }

  onMessage(from: MemberId, message: PeerMessage): void {
    const { node } = this;
    if (isRaftMessage(message) && this.#voteHold.delays(message)) return;
    switch (message.type) {
      case 'Heartbeat':
        if (message.isLease === true && message.term >= node.term) this.#voteHold.begin();
        node.step(message);
        break;
      case 'Join':
        this.#join(from);
        break;
      case 'ReadIndex':
        if (node.role === 'leader' && message.term <= node.term)
          this.#loop.requests.readIndex(message.context, from);
        break;
      case 'AppendEntries':
        // While the store catches up, drop even empty probes, because a response would make the leader resend
        // its entries.
        if (!this.#loop.waitsForStore()) node.step(message);
        break;
      case 'RequestVote':
        if (this.#founding.mayElect(message.lastLogIndex)) node.step(message);
        break;
      default:
        if (isRaftMessage(message)) node.step(message);
    }
  }

  /** Handles the join request of a new or rebuilt server: first binds its data directory, then adds it as a learner. */
  #join(from: MemberId): void {
    const { membership, addressBook } = this.#parts;
    const incarnation = this.#identities.get(from);
    if (this.node.role !== 'leader' || incarnation === undefined || membership.hasLeft(from)) return;
    // A server whose entry was forgotten must enlist again. Otherwise it would get a vote at once.
    const isExpected = addressBook.entryOf(serverOf(from)) !== undefined && !this.#recorder.isInFlight;
    if (addressBook.assignsVotes && !isExpected) return;
    if (membership.incarnationOf(from) === incarnation) this.#joining.onJoin(from);
    else this.#append({ record: 'bind', member: from, incarnation });
  }

  #append(record: FoundRecord | BindRecord): void {
    this.node.propose(encodeRecord(record), this.#loop.logTime.nowMs());
  }

  // Entries and snapshots.

  appended(entries: readonly Entry[]): void {
    this.#parts.addressBook.logged(entries);
  }

  execute(entry: Entry, record: MembersRecord | null): void {
    const { membership, addressBook } = this.#parts;
    if (entry.type === 'conf-change') {
      const conf = this.node.confStateAt(entry.index);
      membership.saveConf(conf);
      this.#retainAddresses(conf);
    }
    if (record?.record === 'servers') return addressBook.apply(record);
    if (record === null || !membership.apply(record)) return;
    if (record.record === 'found') membership.saveConf(foundingConf(record.servers));
    this.#joinCluster();
  }

  installed(index: number): void {
    this.#parts.membership.load();
    this.#parts.addressBook.load();
    this.#retainAddresses(this.node.confStateAt(index));
    this.#joinCluster();
    this.#parts.logger.info({ index }, 'installed a snapshot');
  }

  #retainAddresses(conf: ConfState): void {
    const { membership, addressBook } = this.#parts;
    addressBook.retain(conf, (incarnation) => membership.hasLeft(incarnation));
  }

  #joinCluster(): void {
    const { identity, membership, logger } = this.#parts;
    const { clusterId } = membership;
    this.#founding.check();
    if (clusterId === '' || identity.clusterId === clusterId) return;
    identity.joinCluster(clusterId);
    logger.info({ clusterId }, 'joined the cluster');
  }
}
