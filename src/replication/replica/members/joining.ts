import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { PeerProgress, RawNode } from '../../raft/raw-node.ts';
import { generationOf, serverOf, type ConfChangeStep, type MemberId } from '../../raft/types.ts';
import type { Transport } from '../../net/transport.ts';
import type { ServerEntry } from '../log/envelope.ts';
import { isLaterIncarnation, isLatest, membersOf } from './membership.ts';

const ASK_EVERY_MS = 500;
/** The maximum lag, in entries, of a member that counts as caught up. It fetches that many in a moment. */
const BEHIND_MAX = 1_000;

/** Whether a member responds to the leader and is close enough to the end of the log that its vote delays no commit. */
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
  readonly entryOf: (server: number) => Pick<ServerEntry, 'copy' | 'voting'> | undefined;
  /** On the leader: whether this incarnation of a server is still running. */
  readonly isThere: (member: MemberId) => boolean;
}

/**
 * Adds a new or rebuilt server to the cluster. The server sends a join request, and the leader adds it as a
 * learner. Once it has caught up, one joint configuration change makes it a voter in place of its earlier
 * incarnation, if any. It never votes before that. A server whose vote the leader assigns (`vote-policy.ts`) only
 * inherits the vote of an earlier incarnation here.
 */
export class Joining {
  readonly #options: JoiningOptions;
  /** The members that have connected to this server. */
  readonly #met = new Set<MemberId>();
  #askedMs = -Infinity;
  /** The voters of the last configuration that was not joint. */
  #voters: readonly MemberId[] | null = null;

  constructor(options: JoiningOptions) {
    this.#options = options;
  }

  /** Why a new or rebuilt server is not serving yet, or empty if it is. */
  get waiting(): string {
    const { node, entryOf } = this.#options;
    // A voter or a spare has finished joining, whether or not there is a leader now.
    const conf = node.confStateAt(node.appliedIndex);
    const finished = entryOf(serverOf(node.id))?.voting === undefined ? conf.voters : membersOf(conf);
    if (finished.includes(node.id) || !this.#asks()) return '';
    // Leaders contact only members, so this server is a member, although it cannot confirm that until it has the state.
    if (node.hearsLeader) return "for the leader to send it the cluster's state";
    return 'to be made a member: the other servers must have a leader, and list this server in their configuration';
  }

  onConnected(peer: MemberId): void {
    this.#met.add(peer);
  }

  /** On the leader: handles the join request of a server whose data directory is already bound in the log. */
  onJoin(from: MemberId): void {
    const { node, logger } = this.#options;
    const conf = node.confState();
    // An unapplied configuration change may be this server's removal, so wait for it. The server repeats its request.
    if (membersOf(conf).includes(from) || node.confStateAt(node.appliedIndex) !== conf) return;
    const result = this.#change([{ type: 'add-learner', member: from }]);
    if (typeof result === 'number')
      logger.info({ peer: serverOf(from) }, 'adding a joining server as a learner');
  }

  tick(): void {
    const { node, transport, clock } = this.#options;
    this.#logNewVoters();
    if (node.role === 'leader') return this.#promote();
    if (!this.#asks()) return;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#askedMs < ASK_EVERY_MS) return;
    this.#askedMs = nowMs;
    for (const member of this.#met) transport.send(member, { type: 'Join' });
  }

  #asks(): boolean {
    const { node } = this.#options;
    // Keep asking while there is no leader: the change that added this server may have been lost with the
    // leader that started it.
    return generationOf(node.id) > 0 && !(node.hearsLeader && membersOf(node.confState()).includes(node.id));
  }

  /**
   * On the leader: logs that a server has joined, once the exit from the joint configuration is committed.
   * Until then its old incarnation also counts, and the cluster may not survive the loss of another server.
   */
  #logNewVoters(): void {
    const { node, logger } = this.#options;
    const leads = node.role === 'leader';
    const { voters, votersOutgoing } = leads ? node.confStateAt(node.appliedIndex) : node.confState();
    const isJoint = votersOutgoing.length > 0;
    const before = this.#voters ?? voters;
    this.#voters = isJoint ? votersOutgoing : voters;
    if (!leads || isJoint) return;
    for (const member of voters) {
      if (generationOf(member) === 0 || before.includes(member)) continue;
      logger.info({ peer: serverOf(member) }, 'a server has joined as a voter');
    }
  }

  /**
   * Promotes a learner that has caught up, replacing its server's earlier incarnations, one of which may
   * still be a learner. An earlier incarnation that is still running (a move) becomes a learner, and `Moving`
   * removes it later.
   */
  #promote(): void {
    const { node, entryOf, isThere } = this.#options;
    const conf = node.confState();
    if (conf.learners.length === 0) return;
    for (const peer of node.progress()) {
      const { member, isLearner } = peer;
      if (!isLearner || generationOf(member) === 0 || !keepsUp(peer, node.lastIndex)) continue;
      if (!isLatest(member, conf)) continue;
      const former = membersOf(conf).filter((incarnation) => isLaterIncarnation(member, incarnation));
      const { copy, voting } = entryOf(serverOf(member)) ?? {};
      const votes = voting === undefined ? copy !== true : former.some((each) => conf.voters.includes(each));
      if (!votes && former.length === 0) continue;
      const steps = former.map((incarnation): ConfChangeStep => {
        return { type: votes && isThere(incarnation) ? 'add-learner' : 'remove', member: incarnation };
      });
      this.#change(votes ? [{ type: 'add-voter', member }, ...steps] : steps);
      return;
    }
  }

  #change(steps: readonly ConfChangeStep[]): ReturnType<RawNode['proposeConfChange']> {
    const { node, logTimeMs } = this.#options;
    return node.proposeConfChange({ steps, context: new Uint8Array(0) }, logTimeMs());
  }
}
