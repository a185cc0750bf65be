/** Finds a leader that gets its followers' small messages, but not the writes that they forward, as with a wrong MTU. */
import type { Clock } from '../../../base/clock.ts';
import type { Transport } from '../../net/transport.ts';
import type { MemberId } from '../../raft/types.ts';
import type { ReplicaOptions } from '../options.ts';

/** If the forwards of only one follower are lost, the fault may be that follower's. */
const FOLLOWERS_MIN = 2;

interface LostForwardsParts {
  readonly transport: Pick<Transport, 'receivedBytes'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly options: Pick<ReplicaOptions, 'electionTimeoutMs' | 'diskStallMsMax'>;
}

/** Consecutive notices of a missing forward, between which no byte has arrived. */
interface Notices {
  readonly receivedBytes: number;
  readonly firstMs: number;
  readonly lastMs: number;
}

export class LostForwards {
  readonly #parts: LostForwardsParts;
  /** The number of each follower's last forward that has arrived. */
  readonly #arrived = new Map<MemberId, number>();
  readonly #notices = new Map<MemberId, Notices>();

  constructor(parts: LostForwardsParts) {
    this.#parts = parts;
  }

  get isOwnFault(): boolean {
    if (this.#notices.size < FOLLOWERS_MIN) return false;
    const lasting = [...this.#notices.keys()].filter((member) => {
      const notices = this.#recent(member);
      return notices !== undefined && notices.lastMs - notices.firstMs >= this.#parts.options.diskStallMsMax;
    });
    return lasting.length >= FOLLOWERS_MIN;
  }

  onForward(from: MemberId, proposal: number): void {
    this.#arrived.set(from, proposal);
    this.#notices.delete(from);
  }

  onOverdue(from: MemberId, proposal: number): void {
    const receivedBytes = this.#parts.transport.receivedBytes?.(from);
    if (receivedBytes === undefined || this.#arrived.get(from) === proposal) return;
    const lastMs = this.#parts.clock.monotonicMs();
    const before = this.#recent(from);
    const firstMs = before?.receivedBytes === receivedBytes ? before.firstMs : lastMs;
    this.#notices.set(from, { receivedBytes, firstMs, lastMs });
  }

  #recent(member: MemberId): Notices | undefined {
    const { clock, options } = this.#parts;
    const notices = this.#notices.get(member);
    return notices && clock.monotonicMs() - notices.lastMs <= 2 * options.electionTimeoutMs
      ? notices
      : undefined;
  }
}
