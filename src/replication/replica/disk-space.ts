import type { Logger } from '../../base/logger.ts';
import type { Prng } from '../../base/prng.ts';
import type { RawNode } from '../raft/raw-node.ts';
import type { MemberId } from '../raft/types.ts';
import type { Store } from '../store/store.ts';

type Leading = Pick<RawNode, 'id' | 'role' | 'progress' | 'transferLeadership'>;

/** The interval between leadership transfers that a leader with a full disk attempts. */
const HAND_OVER_EVERY_MS = 5_000;

export interface DiskSpaceParts {
  readonly store: Store;
  readonly logger: Logger;
}

/**
 * Tracks whether this server's disk accepts writes: the log must have reserved its next segment, and the last
 * checkpoint must have succeeded. The log and the store retry on their own.
 */
export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  #wasRefusing = false;
  /** Why the log could not reserve its next segment, or null. */
  logError: Error | null = null;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
  }

  /** Why writes are rejected, or empty if they are accepted. */
  get refusal(): string {
    return (this.logError ?? this.#parts.store.checkpointError)?.message ?? '';
  }

  /** Logs when the server starts rejecting writes, with the first reason, and when it accepts them again. */
  tick(): void {
    const { logger } = this.#parts;
    const { refusal } = this;
    const isRefusing = refusal !== '';
    if (isRefusing === this.#wasRefusing) return;
    this.#wasRefusing = isRefusing;
    if (isRefusing) logger.error({}, `rejecting writes, and reads once this server falls behind: ${refusal}`);
    else logger.info({}, 'accepting writes again');
  }
}

/** Transfers leadership away from a leader whose disk rejects writes or is damaged, since another server's may be healthy. */
export class SpaceHandOver {
  readonly #node: RawNode;
  readonly #prng: Prng;
  #atMs = 0;

  constructor({ node, prng }: { readonly node: RawNode; readonly prng: Prng }) {
    this.#node = node;
    this.#prng = prng;
  }

  tick(nowMs: number, isHealthy: boolean): void {
    const node = this.#node;
    const prng = this.#prng;
    if (isHealthy || node.role !== 'leader' || nowMs < this.#atMs) return;
    // Pick a random up-to-date voter, because the leader does not know which ones are healthy.
    const successors = activeVoters(node).filter(({ matchIndex }) => matchIndex >= node.commitIndex);
    const successor = successors[successors.length > 0 ? prng.below(successors.length) : 0];
    // Right after a quorum check no follower counts as active, so try again in the next tick.
    if (successor === undefined || !node.transferLeadership(successor.member)) return;
    this.#atMs = nowMs + HAND_OVER_EVERY_MS;
  }
}

/**
 * Transfers leadership to the most up-to-date active voter that `mayLead` accepts. Returns false if no
 * transfer was started.
 */
export function handOver(node: Leading, mayLead: (member: MemberId) => boolean = () => true): boolean {
  if (node.role !== 'leader') return false;
  const successors = activeVoters(node).filter(({ member }) => mayLead(member));
  const best = successors.toSorted((a, b) => b.matchIndex - a.matchIndex)[0];
  return best !== undefined && node.transferLeadership(best.member);
}

function activeVoters(node: Leading): { readonly member: MemberId; readonly matchIndex: number }[] {
  return node.progress().filter((peer) => peer.member !== node.id && !peer.isLearner && peer.recentActive);
}
