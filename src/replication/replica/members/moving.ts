import type { Clock } from '../../../base/clock.ts';
import { isSameEndpoints } from '../../net/server-address.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { handOver } from './hand-over.ts';
import { isLaterIncarnation, isLatest } from './membership.ts';
import type { AddressBook } from './address-book.ts';

/** How long an old incarnation stays a learner after losing its vote, so that its clients can move to other servers. */
const DRAIN_MS = 2_000;
/** How long a learner can be silent while its earlier incarnation votes, before the leader removes it. */
const ABANDONED_MS = 30_000;
const HAND_OVER_EVERY_MS = 1_000;
/**
 * If all voters have pending moves, each stays the leader for this long, or longer while a learner is catching up from
 * it.
 */
const TURN_MS = 10_000;

export interface MovingOptions {
  readonly node: Pick<
    RawNode,
    | 'id'
    | 'role'
    | 'appliedIndex'
    | 'confState'
    | 'confStateAt'
    | 'progress'
    | 'proposeConfChange'
    | 'transferLeadership'
  >;
  readonly addressBook: AddressBook;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logTimeMs: () => number;
}

/**
 * Completes server moves. A moving server runs twice for a while: at the old address, and as a new
 * incarnation, a learner, at the new address. When the new one has caught up, it takes over the vote. The old
 * one stays a learner briefly, so that it can finish its clients' requests.
 */
export class Moving {
  readonly #options: MovingOptions;
  /** When this leader last saw each member active. */
  readonly #heardMs = new Map<MemberId, number>();
  /** When this leader first saw that a learner was replaced or abandoned. */
  readonly #sinceMs = new Map<MemberId, number>();
  #handedOverMs = -Infinity;
  /** When this server became the leader, or null if it is not the leader. */
  #leadsSinceMs: number | null = null;

  constructor(options: MovingOptions) {
    this.#options = options;
  }

  /** Whether a later incarnation has taken over from this one. */
  get isReplaced(): boolean {
    const { node } = this.#options;
    return isReplaced(node.id, node.confStateAt(node.appliedIndex));
  }

  /** On the leader: whether this incarnation of a server is still running. */
  isThere(member: MemberId): boolean {
    return this.#options.clock.monotonicMs() - (this.#heardMs.get(member) ?? -Infinity) < DRAIN_MS;
  }

  tick(): void {
    const { node, clock } = this.#options;
    if (node.role !== 'leader') {
      this.#leadsSinceMs = null;
      return this.#sinceMs.clear();
    }
    const nowMs = clock.monotonicMs();
    this.#leadsSinceMs ??= nowMs;
    for (const { member, recentActive } of node.progress())
      if (recentActive) this.#heardMs.set(member, nowMs);
    this.#leave(nowMs);
    this.#dismiss(nowMs);
  }

  /**
   * Transfers leadership if this server has a pending move. Its new incarnation cannot replicate from it,
   * because the transport addresses both by the same server id. Prefers a voter that is not moving: among
   * moving voters, leadership would change too often for a snapshot transfer to finish.
   */
  #leave(nowMs: number): void {
    const { node, addressBook } = this.#options;
    const { to } = addressBook.entryOf(serverOf(node.id)) ?? {};
    const isElsewhere =
      to !== undefined && addressBook.own !== undefined && !isSameEndpoints(to, addressBook.own);
    if (!isElsewhere || nowMs - this.#handedOverMs < HAND_OVER_EVERY_MS) return;
    const stays = (member: MemberId): boolean => addressBook.entryOf(serverOf(member))?.to === undefined;
    const hadItsTurn = nowMs - (this.#leadsSinceMs ?? nowMs) >= TURN_MS && !this.#hasActiveLearner;
    if (handOver(node, stays) || (hadItsTurn && handOver(node))) this.#handedOverMs = nowMs;
  }

  get #hasActiveLearner(): boolean {
    const { node } = this.#options;
    const conf = node.confState();
    return node
      .progress()
      .some(({ member, isLearner, recentActive }) => isLearner && recentActive && isLatest(member, conf));
  }

  /** A server that was started on the wrong machine, or whose move was cancelled, leaves such a learner behind. */
  #isAbandoned(learner: MemberId, { voters }: ConfState): boolean {
    return (
      !this.isThere(learner) &&
      this.#options.addressBook.entryOf(serverOf(learner))?.to === undefined &&
      voters.some((voter) => isLaterIncarnation(learner, voter) && this.isThere(voter))
    );
  }

  #dismiss(nowMs: number): void {
    const { node, logTimeMs } = this.#options;
    const conf = node.confState();
    for (const member of conf.learners) {
      const isAbandoned = this.#isAbandoned(member, conf);
      if (!isAbandoned && !isReplaced(member, conf)) {
        this.#sinceMs.delete(member);
        continue;
      }
      const sinceMs = this.#sinceMs.get(member) ?? nowMs;
      this.#sinceMs.set(member, sinceMs);
      if (nowMs - sinceMs < (isAbandoned ? ABANDONED_MS : this.isThere(member) ? DRAIN_MS : 0)) continue;
      node.proposeConfChange(
        { steps: [{ type: 'remove', member }], context: new Uint8Array(0) },
        logTimeMs(),
      );
      return;
    }
  }
}

/** Whether a later incarnation of the same server is a voter instead of this member. */
const isReplaced = (member: MemberId, { voters }: ConfState): boolean =>
  !voters.includes(member) && voters.some((voter) => isLaterIncarnation(voter, member));
