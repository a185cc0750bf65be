import type { Clock, Timer } from '../../../base/clock.ts';
import type { Call } from './calls.ts';

/** Clients renew about this often, so the repeats add no more load than their holders would. */
const REPEATS_PER_TTL = 3;
const INTERVAL_MS_MIN = 100;

interface RenewalHost {
  /** Returns 0 for a lease that this server does not know. */
  leaseTtlMs(lease: number): number;
  /** Proposes an admitted call once more. */
  repeat(call: Call): void;
}

/**
 * Repeats each lease renewal until it is answered. The TTL restarts when the leader appends the renewal, but the holder
 * gets its reply only when this server has applied it, and many holders wait for that before they renew again.
 */
export class PendingRenewals {
  readonly #clock: Clock;
  readonly #host: RenewalHost;
  /** The timer of the latest pending renewal of each lease. */
  readonly #timers = new Map<number, Timer>();

  constructor(clock: Clock, host: RenewalHost) {
    this.#clock = clock;
    this.#host = host;
  }

  /** Starts repeating an admitted call if it is a renewal. Returns the call to propose in its place. */
  track(call: Call): Call {
    const op = call.ops[0];
    return op?.op === 'lease-keep-alive' && call.ops.length === 1 ? this.#start(op.lease, call) : call;
  }

  #start(lease: number, call: Call): Call {
    const ttlMs = this.#host.leaseTtlMs(lease);
    if (ttlMs === 0) return call;
    let timer: Timer;
    const stop = (): void => {
      timer.cancel();
      if (this.#timers.get(lease) === timer) this.#timers.delete(lease);
    };
    const schedule = (): void => {
      timer = this.#clock.setTimer(Math.max(INTERVAL_MS_MIN, ttlMs / REPEATS_PER_TTL), () => {
        schedule();
        this.#host.repeat({ ...call, done: stop });
      });
      this.#timers.set(lease, timer);
    };
    this.#timers.get(lease)?.cancel();
    schedule();
    const done: Call['done'] = (outcome) => {
      stop();
      call.done(outcome);
    };
    return { ...call, done };
  }
}
