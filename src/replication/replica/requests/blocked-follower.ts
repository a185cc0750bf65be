import { KvraftError } from '../../../common/errors.ts';
import type { CoreNode } from '../../raft/core-node.ts';

/** How long a request waits on a server that is falling behind because its disk is full. */
export const BEHIND_MS_MAX = 1_000;

export const behindError = (refusal: string): KvraftError =>
  new KvraftError(
    'NO_SPACE',
    `this server is behind the others because its disk is not accepting writes: ${refusal}; try another server`,
    { retryable: true },
  );

/**
 * Detects a follower that applies no entries because its disk accepts no writes. The leader would still commit the writes that
 * it forwards, but their clients would get no reply.
 */
export class BlockedFollower {
  readonly #node: Pick<CoreNode, 'role' | 'appliedIndex' | 'lastIndex'>;
  /** The applied index, since when this server has waited for the next entry, and the error once that is too long. */
  #wait: { readonly index: number; readonly sinceMs: number; error?: KvraftError } | null = null;

  constructor(node: Pick<CoreNode, 'role' | 'appliedIndex' | 'lastIndex'>) {
    this.#node = node;
  }

  /** The error for all proposals, or null while this server can answer them. */
  get error(): KvraftError | null {
    return this.#wait?.index === this.#node.appliedIndex ? (this.#wait.error ?? null) : null;
  }

  /** `behind` is the `behindError`, or null while the disk accepts writes. */
  tick(nowMs: number, behind: KvraftError | null, hasProposals: boolean): void {
    const { role, appliedIndex, lastIndex } = this.#node;
    const canBeBlocked = behind !== null && role !== 'leader';
    if (!canBeBlocked || this.#wait?.index !== appliedIndex) this.#wait = null;
    if (!canBeBlocked) return;
    if (hasProposals || lastIndex > appliedIndex) this.#wait ??= { index: appliedIndex, sinceMs: nowMs };
    if (this.#wait !== null && nowMs - this.#wait.sinceMs > BEHIND_MS_MAX) this.#wait.error = behind;
  }
}
