import type { Outgoing } from './proposals.ts';
import type { Slice } from '../log/envelope.ts';

/** The maximum number of slices in flight, which bounds how long a small command waits behind them. */
const IN_FLIGHT_MAX = 4;

interface Sending extends Outgoing {
  sentBytes: number;
  /** How many of the sent bytes have been applied on this server. */
  arrivedBytes: number;
}

/** A slice without the fields that are the same for all of this server's slices. */
export type OwnSlice = Omit<Slice, 'origin' | 'boot'>;

/** Sends this server's large commands to the log, one command at a time, in slices. */
export class SliceSender {
  readonly #sliceBytes: number;
  readonly #isPending: (id: number) => boolean;
  /** The queued commands. The first one is being sent. */
  waiting: readonly Sending[] = [];

  /** `isPending` tells whether a caller is still waiting for the command with this id. */
  constructor(sliceBytes: number, isPending: (id: number) => boolean) {
    this.#sliceBytes = sliceBytes;
    this.#isPending = isPending;
  }

  /** Queues or requeues a command, of which `arrivedBytes` have already been applied. */
  add({ id, command }: Outgoing, arrivedBytes: number): void {
    const others = this.waiting.filter((each) => each.id !== id);
    this.waiting = [...others, { id, command, sentBytes: arrivedBytes, arrivedBytes }];
  }

  /** Returns the next slice and marks it as sent, or returns null if none may be sent now. */
  next(): OwnSlice | null {
    while (this.waiting[0] !== undefined && !this.#isPending(this.waiting[0].id))
      this.waiting = this.waiting.slice(1);
    const [first] = this.waiting;
    if (first === undefined || first.sentBytes === first.command.length) return null;
    const { id, command, sentBytes: offset, arrivedBytes } = first;
    if (offset - arrivedBytes >= IN_FLIGHT_MAX * this.#sliceBytes) return null;
    const bytes = command.subarray(offset, offset + this.#sliceBytes);
    first.sentBytes += bytes.length;
    return { id, commandBytes: command.length, offset, bytes };
  }

  /** Rewinds to a slice that certainly was not appended, so that it and the following slices are resent. */
  takeBack(id: number, offset: number): void {
    const [first] = this.waiting;
    if (first?.id === id) first.sentBytes = Math.min(first.sentBytes, offset);
  }

  /** Called when a slice was applied on this server. `arrivedBytes` is the progress of its command. */
  executed({ id, offset, bytes }: OwnSlice, arrivedBytes: number): void {
    const [first] = this.waiting;
    if (first?.id !== id) return;
    first.arrivedBytes = Math.max(first.arrivedBytes, arrivedBytes);
    // The last slice sent has arrived but an earlier one has not, so resend from the gap.
    if (offset + bytes.length === first.sentBytes && arrivedBytes < first.sentBytes)
      first.sentBytes = arrivedBytes;
  }

  /** Empties the queue after a leader change. The pending commands are added again. */
  clear(): void {
    this.waiting = [];
  }
}
