import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { PeerProgress, RawNode } from '../../raft/raw-node.ts';
import { generationOf, serverOf, type ConfChangeStep, type MemberId } from '../../raft/types.ts';
import type { Transport } from '../../net/transport.ts';
import { isLaterIncarnation, isLatest, membersOf } from './membership.ts';

const ASK_EVERY_MS = 500;
/** Entries that a member may be behind when its vote is to count: the rest takes it a moment. */
const BEHIND_MAX = 1_000;

/** Whether a member answers its leader, and is so little behind that its vote holds nobody up. */
export const keepsUp = ({ state, matchIndex, recentActive }: PeerProgress, lastIndex: number): boolean =>
  state === 'replicate' && recentActive && lastIndex - matchIndex <= BEHIND_MAX;

export interface JoiningOptions {
  readonly node: Pick<
    RawNode,
    | 'id'
    | 'role'
    | 'hearsLeader'
    | 'lastIndex'
    | 'appliedIndex'
    | 'confState'
    | 'confStateAt'
    | 'progress'
    | 'proposeConfChange'
  >;
  readonly transport: Pick<Transport, 'send'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  readonly logTimeMs: () => number;
  /** Whether a server only copies, and never votes. */
  readonly copies: (server: number) => boolean;
  /** As the leader: whether a life of a server still runs. */
  readonly isThere: (member: MemberId) => boolean;
}

/**
 * How a new or rebuilt server becomes a member: it asks to, the leader makes it a learner, and when it has caught up,
 * one joint change makes it a voter, in the place of its earlier life if it had one. It votes in nothing before that.
 */
export class Joining {
  readonly #options: JoiningOptions;
  /** Members that this server has a connection with. */
  readonly #met = new Set<MemberId>();
  #askedMs = -Infinity;
  /** Those of the last configuration that was not joint. */
  #voters: readonly MemberId[] | null = null;

  constructor(options: JoiningOptions) {
    this.#options = options;
  }

  /** Why a new or rebuilt server does not serve yet; empty when it does. */
  get waiting(): string {
    const { node } = this.#options;
    // One that votes has been made a member, whoever leads now.
    const votes = node.confStateAt(node.appliedIndex).voters.includes(node.id);
    if (votes || !this.#asks()) return '';
    // Leaders speak to members alone: it is one, and does not know it before it has the state.
    if (node.hearsLeader) return 'for the state of the cluster, which the leader sends it';
    return 'to be made a member: the others must have a leader, and name this server in their configuration';
  }

  onConnected(peer: MemberId): void {
    this.#met.add(peer);
  }

  /** As the leader: a new or rebuilt server asks. Its data folder is tied to it in the log already. */
  onJoin(from: MemberId): void {
    const { node, logger } = this.#options;
    const conf = node.confState();
    // What is not applied yet may be its removal: it asks again.
    if (membersOf(conf).includes(from) || node.confStateAt(node.appliedIndex) !== conf) return;
    const result = this.#change([{ type: 'add-learner', member: from }]);
    if (typeof result === 'number') logger.info({ peer: serverOf(from) }, 'a server joins: it learns first');
  }

  tick(): void {
    const { node, transport, clock } = this.#options;
    this.#tellOfVoters();
    if (node.role === 'leader') return this.#promote();
    if (!this.#asks()) return;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#askedMs < ASK_EVERY_MS) return;
    this.#askedMs = nowMs;
    for (const member of this.#met) transport.send(member, { type: 'Join' });
  }

  #asks(): boolean {
    const { node } = this.#options;
    // The change that made it a member may have been lost with the leader that began it: then no other one knows.
    return generationOf(node.id) > 0 && !(node.hearsLeader && membersOf(node.confState()).includes(node.id));
  }

  /**
   * As the leader: says that a server has joined. Not before the joint configuration is left for good: until
   * then its earlier life counts, too, and the cluster may not survive the loss of another server.
   */
  #tellOfVoters(): void {
    const { node, logger } = this.#options;
    const leads = node.role === 'leader';
    const { voters, votersOutgoing } = leads ? node.confStateAt(node.appliedIndex) : node.confState();
    const isJoint = votersOutgoing.length > 0;
    const before = this.#voters ?? voters;
    this.#voters = isJoint ? votersOutgoing : voters;
    if (!leads || isJoint) return;
    for (const member of voters) {
      if (generationOf(member) === 0 || before.includes(member)) continue;
      logger.info({ peer: serverOf(member) }, 'a server has joined: it votes');
    }
  }

  /**
   * Puts a learner that has caught up in the place of its server's earlier lives, of which one may be a learner still. One that runs
   * and moves learns for a while, and leaves later: see `Moving`.
   */
  #promote(): void {
    const { node, copies, isThere } = this.#options;
    const conf = node.confState();
    if (conf.learners.length === 0) return;
    for (const peer of node.progress()) {
      const { member, isLearner } = peer;
      if (!isLearner || generationOf(member) === 0 || !keepsUp(peer, node.lastIndex)) continue;
      if (!isLatest(member, conf)) continue;
      const former = membersOf(conf).filter((life) => isLaterIncarnation(member, life));
      const isCopy = copies(serverOf(member));
      if (isCopy && former.length === 0) continue;
      const steps = former.map((life): ConfChangeStep => {
        return { type: !isCopy && isThere(life) ? 'add-learner' : 'remove', member: life };
      });
      this.#change(isCopy ? steps : [{ type: 'add-voter', member }, ...steps]);
      return;
    }
  }

  #change(steps: readonly ConfChangeStep[]): ReturnType<RawNode['proposeConfChange']> {
    const { node, logTimeMs } = this.#options;
    return node.proposeConfChange({ steps, context: new Uint8Array(0) }, logTimeMs());
  }
}
