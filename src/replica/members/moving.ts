import type { Clock } from '../../base/clock.ts';
import { isSameEndpoints } from '../../net/server-address.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { handOver } from '../disk-space.ts';
import { isLaterIncarnation, isLatest } from './membership.ts';
import type { AddressBook } from './address-book.ts';

/** How long a life of a server that has lost its vote to the next one goes on learning: its clients leave it meanwhile. */
const FAREWELL_MS = 2_000;
const HAND_OVER_EVERY_MS = 1_000;
/** Where all voters are expected elsewhere, each of them leads for so long, as long as no other one learns from it. */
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
  readonly places: AddressBook;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logTimeMs: () => number;
}

/**
 * A server that moves is there twice for a while: at the old place, and as a new life at the next one, which learns. When that has
 * caught up, it takes over the vote. The old one goes on learning for a moment, so that it can answer what its clients asked.
 */
export class Moving {
  readonly #options: MovingOptions;
  /** When earlier lives of servers were last heard of, as the leader knows it. */
  readonly #heardMs = new Map<MemberId, number>();
  /** Since when this leader has seen them without a vote. */
  readonly #sinceMs = new Map<MemberId, number>();
  #handedOverMs = -Infinity;
  /** Since when this server leads; null: it does not. */
  #leadsSinceMs: number | null = null;

  constructor(options: MovingOptions) {
    this.#options = options;
  }

  /** Whether a later life has taken over from this one. */
  get isReplaced(): boolean {
    const { node } = this.#options;
    return isReplaced(node.id, node.confStateAt(node.appliedIndex));
  }

  /** As the leader: whether that life of a server still runs. */
  isThere(member: MemberId): boolean {
    return this.#options.clock.monotonicMs() - (this.#heardMs.get(member) ?? -Infinity) < FAREWELL_MS;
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
   * Its next life cannot learn from itself: they have one number, by which servers find one another. One that stays is to lead, if there is
   * one: among those that all go, leadership would change too often for anybody to be sent the whole state.
   */
  #leave(nowMs: number): void {
    const { node, places } = this.#options;
    const { to } = places.entryOf(serverOf(node.id)) ?? {};
    const isElsewhere = to !== undefined && places.own !== undefined && !isSameEndpoints(to, places.own);
    if (!isElsewhere || nowMs - this.#handedOverMs < HAND_OVER_EVERY_MS) return;
    const stays = (member: MemberId): boolean => places.entryOf(serverOf(member))?.to === undefined;
    const hadItsTurn = nowMs - (this.#leadsSinceMs ?? nowMs) >= TURN_MS && !this.#teaches;
    if (handOver(node, stays) || (hadItsTurn && handOver(node))) this.#handedOverMs = nowMs;
  }

  get #teaches(): boolean {
    const { node } = this.#options;
    const conf = node.confState();
    return node
      .progress()
      .some(({ member, isLearner, recentActive }) => isLearner && recentActive && isLatest(member, conf));
  }

  #dismiss(nowMs: number): void {
    const { node, logTimeMs } = this.#options;
    const conf = node.confState();
    for (const member of conf.learners) {
      if (!isReplaced(member, conf)) continue;
      const sinceMs = this.#sinceMs.get(member) ?? nowMs;
      this.#sinceMs.set(member, sinceMs);
      if (this.isThere(member) && nowMs - sinceMs < FAREWELL_MS) continue;
      node.proposeConfChange(
        { steps: [{ type: 'remove', member }], context: new Uint8Array(0) },
        logTimeMs(),
      );
      return;
    }
  }
}

/** Whether a later life of the same server votes. */
const isReplaced = (member: MemberId, { voters }: ConfState): boolean =>
  !voters.includes(member) && voters.some((voter) => isLaterIncarnation(voter, member));
