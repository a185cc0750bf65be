import type { MemberId } from '../raft/types.ts';

/** The number of forwards remembered per sender, which is more than a sender has in flight. */
const REMEMBERED = 1_024;

interface Sender {
  readonly boot: number;
  /** The numbers of the appended forwards, oldest first. */
  readonly numbers: Set<number>;
}

/**
 * The forwards from other servers that this server has appended, whether or not they committed. A message can
 * arrive twice, and refusing the duplicate would wrongly tell the sender that the original was never
 * appended.
 */
export class TakenForwards {
  readonly #senders = new Map<MemberId, Sender>();

  has(from: MemberId, boot: number, number: number): boolean {
    const sender = this.#senders.get(from);
    return sender?.boot === boot && sender.numbers.has(number);
  }

  add(from: MemberId, boot: number, number: number): void {
    let sender = this.#senders.get(from);
    if (sender?.boot !== boot) {
      sender = { boot, numbers: new Set() };
      this.#senders.set(from, sender);
    }
    sender.numbers.add(number);
    if (sender.numbers.size <= REMEMBERED) return;
    for (const oldest of sender.numbers) {
      sender.numbers.delete(oldest);
      break;
    }
  }
}
