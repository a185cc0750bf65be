import type { Prng } from '../../../base/prng.ts';
import { jointVoteResult } from '../../raft/quorum.ts';
import type { PeerProgress, RawNode } from '../../raft/raw-node.ts';
import { NO_MEMBER, type MemberId } from '../../raft/types.ts';
import { activeVoters } from '../members/hand-over.ts';
import type { ReplicaOptions } from '../options.ts';
import type { Fitness, Impairment } from './fitness.ts';

/** The interval between the transfers that an impaired leader attempts. Each one delays writes. */
const TRANSFER_EVERY_MS = 5_000;
/** A leader that has stepped down has the longest log, and would win again. It waits this many election timeouts. */
const ABSTAIN_TIMEOUTS = 6;

interface SuccessionParts {
  readonly node: RawNode;
  readonly prng: Prng;
  readonly options: Pick<ReplicaOptions, 'electionTimeoutMs'>;
}

/** Replaces an impaired Raft leader, if another server can do better. */
export class Succession {
  readonly #parts: SuccessionParts;
  readonly #fitness: Fitness;
  #transferAtMs = 0;
  #campaignAtMs = 0;
  mayCampaign = true;

  constructor(parts: SuccessionParts, fitness: Fitness) {
    this.#parts = parts;
    this.#fitness = fitness;
  }

  tick(nowMs: number): void {
    const { node } = this.#parts;
    this.mayCampaign = nowMs >= this.#campaignAtMs;
    const impairment = node.role === 'leader' ? this.#fitness.impairment : null;
    // The followers commit without the leader's disk, so a slow one does no harm.
    if (impairment === null || impairment === 'disk-slow') return;
    const better = activeVoters(node).filter(({ member }) => this.#fitness.isBetter(member, impairment));
    if (impairment === 'disk-stalled' || impairment === 'entries-lost')
      this.#stepDown(nowMs, impairment, better);
    else this.#transfer(nowMs, impairment, better);
  }

  /** This server could not store its vote, or would refuse it to a shorter log, so the others need a quorum without it. */
  #stepDown(nowMs: number, impairment: Impairment, better: readonly PeerProgress[]): void {
    const { node, options } = this.#parts;
    const isBetter = (voter: MemberId): boolean => better.some(({ member }) => member === voter);
    if (jointVoteResult(node.confState(), isBetter) !== 'won' && !this.#fitness.vitals.isDiskHung) return;
    this.#fitness.resign(impairment);
    this.#campaignAtMs = nowMs + ABSTAIN_TIMEOUTS * options.electionTimeoutMs;
    node.stepDown();
  }

  #transfer(nowMs: number, impairment: Impairment, better: readonly PeerProgress[]): void {
    const { node, prng } = this.#parts;
    const successors = better.filter(({ matchIndex }) => matchIndex >= node.commitIndex);
    if (successors.length === 0 || nowMs < this.#transferAtMs || node.transferee !== NO_MEMBER) return;
    // A random choice gets past a successor that fails to take over.
    const successor = successors[prng.below(successors.length)];
    if (successor === undefined || !node.transferLeadership(successor.member)) return;
    this.#fitness.resign(impairment);
    this.#transferAtMs = nowMs + TRANSFER_EVERY_MS;
  }
}
