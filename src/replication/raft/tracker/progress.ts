import { RingQueue } from '../../../base/ring-queue.ts';
import type { MemberId } from '../types.ts';

/**
 * How the leader replicates to a follower:
 * - `probe`: one message at a time, until one is accepted;
 * - `replicate`: pipelined, without waiting for responses;
 * - `snapshot`: paused until the follower has installed a snapshot.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot';

interface Inflight {
  readonly lastIndex: number;
  readonly bytes: number;
}

export interface FlowLimits {
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
}

/** The leader's replication state for one follower. */
export class Progress {
  readonly member: MemberId;
  readonly #limits: FlowLimits;
  readonly #inflight = new RingQueue<Inflight>();
  #inflightBytes = 0;
  state: ProgressState = 'probe';
  /** The highest index that is known to be durable on the follower and to match the leader's log. */
  matchIndex = 0;
  /** The next index to send. */
  nextIndex: number;
  /** In `probe`: a message is in flight, and nothing else is sent until its outcome is known. */
  probeSent = false;
  /** In `snapshot`: the index of the snapshot being sent, or 0 until it is known. */
  snapshotIndex = 0;
  /** Whether the follower responded in the current election timeout (check-quorum), and in the previous one. */
  recentActive = false;
  #wasActive = false;
  /** The highest commit index sent to the follower. */
  sentCommitIndex = 0;
  /** `matchIndex` at the last two heartbeat ticks; -1 if no message was in flight at that tick. */
  #matchAtBeat = -1;
  #matchAtBeatBefore = -1;
  #beaten = false;

  constructor(member: MemberId, nextIndex: number, limits: FlowLimits) {
    this.member = member;
    this.nextIndex = nextIndex;
    this.#limits = limits;
  }

  /** True if flow control currently forbids sending to the follower. */
  get paused(): boolean {
    if (this.state === 'snapshot') return true;
    if (this.state === 'probe') return this.probeSent;
    const { inflightMessagesMax, inflightBytesMax } = this.#limits;
    return this.#inflight.length >= inflightMessagesMax || this.#inflightBytes >= inflightBytesMax;
  }

  /** True if the follower responded in the current or the previous election timeout. */
  get isActive(): boolean {
    return this.recentActive || this.#wasActive;
  }

  /** Called at the start of each election timeout. */
  forgetContact(): void {
    this.#wasActive = this.recentActive;
    this.recentActive = false;
  }

  /** Called at the start of each heartbeat interval. */
  beat(): void {
    this.#beaten = true;
    this.#matchAtBeatBefore = this.#matchAtBeat;
    this.#matchAtBeat = this.#inflight.length > 0 ? this.matchIndex : -1;
  }

  /** Returns true if a heartbeat interval has started since the last call. */
  takeBeat(): boolean {
    const beaten = this.#beaten;
    this.#beaten = false;
    return beaten;
  }

  /** True if the follower acknowledged nothing for a whole heartbeat interval, so messages may have been lost. */
  get stuck(): boolean {
    return this.state === 'replicate' && this.matchIndex === this.#matchAtBeatBefore;
  }

  becomeProbe(): void {
    this.#reset('probe');
    this.nextIndex = this.matchIndex + 1;
  }

  becomeReplicate(): void {
    this.#reset('replicate');
    this.nextIndex = this.matchIndex + 1;
  }

  becomeSnapshot(): void {
    this.#reset('snapshot');
  }

  /** Records that the entries up to `lastIndex` were sent. */
  sent(lastIndex: number, bytes: number): void {
    if (this.state === 'probe') {
      this.probeSent = true;
      return;
    }
    this.nextIndex = lastIndex + 1;
    this.#inflight.push({ lastIndex, bytes });
    this.#inflightBytes += bytes;
  }

  /** Records that the follower has all entries up to `index`. Returns true if that is new information. */
  update(index: number): boolean {
    if (index > this.matchIndex) {
      this.matchIndex = index;
      this.nextIndex = Math.max(this.nextIndex, index + 1);
    } else if (this.state !== 'probe' || index < this.matchIndex) {
      return false;
    }
    this.#free(index);
    return true;
  }

  #free(index: number): void {
    for (
      let next = this.#inflight.peek();
      next !== undefined && next.lastIndex <= index;
      next = this.#inflight.peek()
    ) {
      this.#inflight.shift();
      this.#inflightBytes -= next.bytes;
    }
  }

  #reset(state: ProgressState): void {
    this.state = state;
    this.probeSent = false;
    this.snapshotIndex = 0;
    this.#matchAtBeat = -1;
    this.#matchAtBeatBefore = -1;
    this.#inflight.clear();
    this.#inflightBytes = 0;
  }
}
