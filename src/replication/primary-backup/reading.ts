import { sendCommitTo } from '../raft/replication.ts';
import type { MemberId, ReadState } from '../raft/types.ts';
import type { ServerState } from './server-state.ts';

/** A read that waits for the backup to confirm that the view is still current. */
interface Read extends ReadState {
  readonly from: MemberId;
}

interface Round {
  readonly number: number;
  readonly reads: readonly Read[];
}

/**
 * Confirms reads on the primary. One round covers all reads that were pending at its start. The backup
 * replies only while it is in the same view, so a reply proves that no primary of a later view has served
 * clients.
 */
export class Reading {
  readonly #server: ServerState;
  #waiting: Read[] = [];
  #rounds: Round[] = [];
  #round = 0;

  constructor(server: ServerState) {
    this.#server = server;
  }

  /** The number of the latest round, or 0 before the first. */
  get round(): number {
    return this.#round;
  }

  get isRoundDue(): boolean {
    return this.#waiting.length > 0;
  }

  add(read: Read): void {
    this.#waiting.push(read);
  }

  /**
   * Returns whether a round was started that the backup must confirm. Without an in-sync backup, reads are
   * confirmed at once.
   */
  startRound(mustAsk: boolean): boolean {
    if (!mustAsk) this.confirmed(this.#round);
    if (this.#waiting.length === 0) return false;
    const reads = this.#waiting;
    this.#waiting = [];
    if (!mustAsk) {
      for (const read of reads) this.#answer(read);
      return false;
    }
    this.#rounds.push({ number: ++this.#round, reads });
    return true;
  }

  /** Handles the backup's reply to a round, which also confirms all earlier rounds. */
  confirmed(number: number): void {
    let count = 0;
    for (const round of this.#rounds) {
      if (round.number > number) break;
      count++;
      for (const read of round.reads) this.#answer(read);
    }
    if (count > 0) this.#rounds = this.#rounds.slice(count);
  }

  pending(): readonly Read[] {
    return [...this.#rounds.flatMap(({ reads }) => reads), ...this.#waiting];
  }

  #answer({ from, context, index, stampMs }: Read): void {
    const { id, term, readStates, messages } = this.#server;
    if (from === id) {
      readStates.push({ context, index, stampMs });
      return;
    }
    // The reader waits until it has applied this index, so send it the commit index now instead of with the
    // next heartbeat.
    const peer = this.#server.peer(from);
    if (peer !== undefined) sendCommitTo(this.#server, peer);
    messages.push({ type: 'ReadConfirmed', from: id, to: from, view: term, context, index, stampMs });
  }
}
