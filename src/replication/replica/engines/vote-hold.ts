import type { Clock, Timer } from '../../../base/clock.ts';
import { VOTE_HOLD_MS } from '../../raft/read-lease.ts';
import type { Message } from '../../raft/types.ts';

/** The messages that make a member vote, for another or for itself. */
const leadsToVote = (message: Message): boolean =>
  message.type === 'TimeoutNow' ||
  (message.type === 'RequestVote' && !message.preVote) ||
  (message.type === 'RequestVoteResponse' && message.preVote);

/**
 * Keeps this server from voting while the leader may rely on a read lease. It delays messages, which the network could do too, so
 * the core needs no rule for transfers or for a leader that seems to have exited.
 */
export class VoteHold {
  readonly #clock: Clock;
  readonly #deliver: (message: Message) => void;
  #untilMs = -Infinity;
  /** The latest message of each sender and type. */
  readonly #held = new Map<string, { readonly message: Message; readonly sinceMs: number }>();
  #timer: Timer | null = null;

  constructor(clock: Clock, deliver: (message: Message) => void) {
    this.#clock = clock;
    this.#deliver = deliver;
  }

  /** Call this before answering a request for a lease, and at the start, in case the previous process has just answered one. */
  begin(): void {
    this.#untilMs = this.#clock.monotonicMs() + VOTE_HOLD_MS;
  }

  get isActive(): boolean {
    return this.#clock.monotonicMs() < this.#untilMs;
  }

  /** Returns true if the message is held back. */
  delays(message: Message): boolean {
    if (!leadsToVote(message) || !this.isActive) return false;
    this.#held.set(`${message.type} ${message.from}`, { message, sinceMs: this.#clock.monotonicMs() });
    if (this.#timer === null) this.#release();
    return true;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  readonly #release = (): void => {
    const nowMs = this.#clock.monotonicMs();
    const leftMs = this.#untilMs - nowMs;
    this.#timer = leftMs > 0 ? this.#clock.setTimer(Math.ceil(leftMs), this.#release) : null;
    if (leftMs > 0) return;
    const messages = [...this.#held.values()];
    this.#held.clear();
    // If leases were renewed for so long, the leader is healthy, and an old request would depose it.
    for (const { message, sinceMs } of messages)
      if (nowMs - sinceMs < 3 * VOTE_HOLD_MS) this.#deliver(message);
  };
}
