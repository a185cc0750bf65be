import type { Clock } from '../../../base/clock.ts';
import type { Op } from '../../../api/ops.ts';
import type { OpResult } from '../../../api/replies.ts';
import type { Principal } from './principal.ts';

/** The client that keeps a lease alive. */
export interface LeaseHolder {
  readonly user: string;
  readonly address: string;
  readonly clientName: string;
  /** When this server last heard from the client, on the monotonic clock. */
  readonly heardMs: number;
}

/** Ended leases are pruned when the map has doubled since the last pruning and has more entries than this. */
const FORGOTTEN_MIN = 1_000;

/**
 * Tracks which clients of this server hold which leases, and therefore locks. The replicated state records
 * no addresses.
 */
export class LeaseHolders {
  readonly #holders = new Map<number, LeaseHolder>();
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #isAlive: (lease: number) => boolean;
  #pruneAbove = FORGOTTEN_MIN;

  constructor(clock: Pick<Clock, 'monotonicMs'>, isAlive: (lease: number) => boolean) {
    this.#clock = clock;
    this.#isAlive = isAlive;
  }

  /** Records the leases that a client's operations granted or renewed. */
  saw(ops: readonly Op[], results: readonly OpResult[], who: Principal): void {
    for (let at = 0; at < ops.length; at++) {
      const op = ops[at];
      if (op?.op !== 'lease-grant' && op?.op !== 'lease-keep-alive') continue;
      const result = results[at];
      const lease = op.op === 'lease-grant' ? result?.lease : op.lease;
      if (result?.status !== 'ok' || lease === undefined) continue;
      this.#holders.set(lease, {
        user: who.user,
        address: who.peer.address,
        clientName: who.clientName,
        heardMs: this.#clock.monotonicMs(),
      });
      if (this.#holders.size > this.#pruneAbove) this.#forget();
    }
  }

  get(lease: number): LeaseHolder | undefined {
    return this.#holders.get(lease);
  }

  #forget(): void {
    for (const lease of this.#holders.keys()) if (!this.#isAlive(lease)) this.#holders.delete(lease);
    this.#pruneAbove = Math.max(FORGOTTEN_MIN, 2 * this.#holders.size);
  }
}
