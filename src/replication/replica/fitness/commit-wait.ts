import type { CoreNode } from '../../raft/core-node.ts';

type Log = Pick<CoreNode, 'term' | 'leaderId' | 'commitIndex' | 'lastIndex'>;

/** Measures for how long entries have been waiting under the same leader without any being committed. */
export class CommitWait {
  readonly #node: Log;
  #seen = { term: 0, leaderId: 0, commitIndex: 0 };
  #tickedMs = 0;
  #waitedMs = 0;

  constructor(node: Log) {
    this.#node = node;
  }

  get ms(): number {
    return this.#isUnchanged ? this.#waitedMs : 0;
  }

  /** Any time beyond `intervalMsMax` since the last call was a pause, in which this process could not have seen a commit. */
  tick(nowMs: number, intervalMsMax: number): void {
    const { term, leaderId, commitIndex, lastIndex } = this.#node;
    const isWaiting = this.#isUnchanged && commitIndex < lastIndex;
    this.#waitedMs = isWaiting ? this.#waitedMs + Math.min(nowMs - this.#tickedMs, intervalMsMax) : 0;
    this.#tickedMs = nowMs;
    this.#seen = { term, leaderId, commitIndex };
  }

  get #isUnchanged(): boolean {
    const { term, leaderId, commitIndex } = this.#node;
    const seen = this.#seen;
    return term === seen.term && leaderId === seen.leaderId && commitIndex === seen.commitIndex;
  }
}
