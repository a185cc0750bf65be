import type { ConfState, MemberId } from '../types.ts';
import { members } from '../confchange/apply.ts';
import { jointCommittedIndex, jointVoteResult } from '../quorum.ts';
import { Progress, type FlowLimits } from './progress.ts';

/** The leader's replication state for all other members, and the quorum decisions based on it. */
export class Tracker {
  readonly #self: MemberId;
  readonly #limits: FlowLimits;
  #peers = new Map<MemberId, Progress>();
  /** The leader's own durable index, kept here so that `committedIndex` allocates no closure. */
  #own = 0;

  constructor(self: MemberId, limits: FlowLimits) {
    this.#self = self;
    this.#limits = limits;
  }

  get peers(): IterableIterator<Progress> {
    return this.#peers.values();
  }

  get(member: MemberId): Progress | undefined {
    return this.#peers.get(member);
  }

  /** Starts over for a new leader, which does not yet know whether any follower is reachable. */
  reset(conf: ConfState, lastIndex: number): void {
    this.#peers = new Map();
    this.follow(conf, lastIndex);
    for (const progress of this.#peers.values()) progress.recentActive = false;
  }

  /**
   * Applies a new configuration. Removed members are dropped, and new ones get one election timeout to
   * respond.
   */
  follow(conf: ConfState, lastIndex: number): void {
    const present = members(conf);
    for (const member of this.#peers.keys()) if (!present.has(member)) this.#peers.delete(member);
    for (const member of present) {
      if (member === this.#self || this.#peers.has(member)) continue;
      const progress = new Progress(member, lastIndex + 1, this.#limits);
      progress.recentActive = true;
      this.#peers.set(member, progress);
    }
  }

  /** Returns the highest index that is durable on a quorum. `own` is this server's durable index. */
  committedIndex(conf: ConfState, own: number): number {
    this.#own = own;
    return jointCommittedIndex(conf, this.#matchIndex);
  }

  readonly #matchIndex = (voter: MemberId): number =>
    voter === this.#self ? this.#own : (this.#peers.get(voter)?.matchIndex ?? 0);

  /** Returns true if a quorum has responded since the last call (check-quorum, thesis §6.2). */
  takeQuorumActive(conf: ConfState): boolean {
    const active = jointVoteResult(conf, (voter) =>
      voter === this.#self ? true : (this.#peers.get(voter)?.recentActive ?? false),
    );
    for (const progress of this.#peers.values()) progress.forgetContact();
    return active === 'won';
  }
}
