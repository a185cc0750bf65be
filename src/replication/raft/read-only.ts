import type { MemberId } from './types.ts';

/** The maximum number of pending reads. Further reads are dropped, and their senders retry. */
export const WAITING_MAX = 100_000;

export interface PendingRead {
  readonly context: number;
  /** The member that requested the read index. */
  readonly from: MemberId;
  readonly minIndex: number;
  readonly stampMs: number;
  /** The read index; 0 until the leader has committed an entry of its term. */
  index: number;
}

/**
 * Reads that wait for confirmation that this server is still the leader (thesis §6.4). One round of
 * heartbeats confirms all reads that arrived before it was sent. Reads that arrive while it is in flight wait
 * for the next round.
 */
export class ReadOnly {
  /** The number of pending reads. Usually 0, which lets callers skip all other checks. */
  count = 0;
  /** Reads that arrived before the leader committed an entry of its term, when its commit index may be stale. */
  #uncommitted: PendingRead[] = [];
  #waiting: PendingRead[] = [];
  #inRound: PendingRead[] = [];
  #round = 0;
  #acknowledged = new Set<MemberId>();
  /** The members that confirmed the last completed round. */
  #quorum: ReadonlySet<MemberId> = new Set();

  /** The number of the latest round, or 0 before the first. Every heartbeat carries it. */
  get round(): number {
    return this.#round;
  }

  get isRoundInFlight(): boolean {
    return this.#inRound.length > 0;
  }

  /** True if reads are waiting and no round is in flight. */
  get roundDue(): boolean {
    return this.#inRound.length === 0 && this.#waiting.length > 0;
  }

  /** Queues a read. Returns false if too many reads are pending. */
  add(read: PendingRead, commitIsKnown: boolean, commitIndex: number): boolean {
    if (this.#uncommitted.length + this.#waiting.length >= WAITING_MAX) return false;
    this.count++;
    if (commitIsKnown) {
      read.index = Math.max(commitIndex, read.minIndex);
      this.#waiting.push(read);
    } else {
      this.#uncommitted.push(read);
    }
    return true;
  }

  /** Releases the reads that waited for the leader to commit an entry of its own term. */
  commitKnown(commitIndex: number): void {
    for (const read of this.#uncommitted) {
      read.index = Math.max(commitIndex, read.minIndex);
      this.#waiting.push(read);
    }
    this.#uncommitted = [];
  }

  startRound(self: MemberId): number {
    this.#inRound = this.#waiting;
    this.#waiting = [];
    this.#acknowledged = new Set([self]);
    return ++this.#round;
  }

  /** Records a heartbeat response. Returns true if it belongs to the round in flight. */
  acknowledge(from: MemberId, round: number): boolean {
    if (!this.isRoundInFlight || round !== this.#round) return false;
    this.#acknowledged.add(from);
    return true;
  }

  acknowledgedBy(member: MemberId): boolean | undefined {
    return this.#acknowledged.has(member) ? true : undefined;
  }

  /** True if the member was part of the quorum that confirmed the last round. */
  wasConfirmedBy(member: MemberId): boolean {
    return this.#quorum.has(member);
  }

  /** Ends the round after a quorum has responded, and returns its reads. */
  endRound(): PendingRead[] {
    this.#quorum = this.#acknowledged;
    const confirmed = this.#inRound;
    this.count -= confirmed.length;
    this.#inRound = [];
    return confirmed;
  }

  /**
   * Drops all reads when leadership ends; their senders must retry. The round number is kept, so that old
   * responses match no new round.
   */
  reset(): void {
    this.count = 0;
    this.#quorum = new Set();
    this.#uncommitted = [];
    this.#waiting = [];
    this.#inRound = [];
  }
}

/**
 * The read index requests that a follower has sent. The network can duplicate a response, and each must count
 * only once.
 */
export class AskedReads {
  readonly #contexts = new Set<number>();

  /** Records a request. At the limit, the oldest request is dropped, because its response was probably lost. */
  add(context: number): void {
    this.#contexts.add(context);
    const [oldest] = this.#contexts;
    if (this.#contexts.size > WAITING_MAX && oldest !== undefined) this.#contexts.delete(oldest);
  }

  /** Removes a request when its response arrives. Returns false if the request was not pending. */
  take(context: number): boolean {
    return this.#contexts.delete(context);
  }

  clear(): void {
    this.#contexts.clear();
  }
}
