import type { Clock, Timer } from '../../base/clock.ts';
import { VOTE_HOLD_MS } from '../raft/read-lease.ts';
import type { Message } from '../raft/types.ts';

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
  readonly #held = new Map<string, Message>();
  #timer: Timer | null = null;

  constructor(clock: Clock, deliver: (message: Message) => void) {
    this.#clock = clock;
    this.#deliver = deliver;
  }

  /** Call this before answering a request for a lease, and at the start, in case the previous process has just answered one. */
  begin(): void {
    this.#untilMs = this.#clock.monotonicMs() + VOTE_HOLD_MS;
  }

  /** Returns true if the message will be delivered later. */
  delays(message: Message): boolean {
    if (!leadsToVote(message) || this.#clock.monotonicMs() >= this.#untilMs) return false;
    this.#held.set(`${message.type} ${message.from}`, message);
    if (this.#timer === null) this.#release();
    return true;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  readonly #release = (): void => {
    const leftMs = this.#untilMs - this.#clock.monotonicMs();
    this.#timer = leftMs > 0 ? this.#clock.setTimer(Math.ceil(leftMs), this.#release) : null;
    if (leftMs > 0) return;
    const messages = [...this.#held.values()];
    this.#held.clear();
    for (const message of messages) this.#deliver(message);
  };
}
