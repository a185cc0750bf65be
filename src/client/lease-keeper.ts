import { Stopwatch, type Clock, type Timer } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import type { OpResult } from '../api/rpc/rpc-replies.ts';
import type { Op } from '../api/rpc/rpc-requests.ts';
import { failureOf } from '../api/wire/op-failures.ts';
import type { ClientCore } from './core.ts';
import type { CallOutcome, PendingCall } from './pending-call.ts';

/** The fraction of the TTL for which the client trusts a lease. The margin allows for clock drift. */
const TRUSTED_SHARE = 0.9;
/** The keep-alive interval as a fraction of the trusted time, which leaves time for two attempts to fail. */
const KEEP_ALIVE_SHARE = 1 / 3;

export interface LeaseKeeperOptions {
  readonly core: ClientCore;
  readonly clock: Clock;
  readonly ttlMs: number;
  /** Called once when the lease has or may have ended, unless `revoke` or `abandon` was called first. */
  readonly onLost: (error: KvraftError) => void;
}

/**
 * Acquires a lease and keeps it alive. The cluster expires leases by its log time, which runs no faster than
 * real time, so a lease lasts at least its TTL from the moment the client sent the grant or keep-alive. The
 * client relies on only 90% of that, measured by its own clocks, so it needs no response to know that the
 * lease may be lost.
 */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  #id = 0;
  /** Measures the time since the last successful grant or keep-alive was sent. */
  #confirmed: Stopwatch;
  #state: 'new' | 'granting' | 'held' | 'over' = 'new';
  #call: PendingCall | null = null;
  #keepAliveTimer: Timer | null = null;
  #lossTimer: Timer | null = null;
  #forgetCore = (): void => undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#confirmed = new Stopwatch(options.clock);
  }

  /** 0 until the lease is granted. */
  get id(): number {
    return this.#id;
  }

  /** True if the lease has definitely not expired. Accurate even right after the process or machine was paused. */
  get isHeld(): boolean {
    return this.#state === 'held' && this.#leftMs > 0;
  }

  /** False while the last grant or keep-alive rules out an expiry, even if the lease is no longer renewed. */
  get mayHaveExpired(): boolean {
    return this.#leftMs <= 0;
  }

  /** The time for which the lease is still guaranteed. */
  get #leftMs(): number {
    return this.#options.ttlMs * TRUSTED_SHARE - this.#confirmed.elapsedMs;
  }

  /** Requests the lease, with retries. `done` is called once, unless `abandon` is called first. */
  grant(deadlineMs: number, done: (error: KvraftError | null) => void): void {
    this.#state = 'granting';
    const op = { op: 'lease-grant', ttlMs: this.#options.ttlMs } as const;
    this.#write(op, deadlineMs, (outcome, asked) => {
      if (this.#state !== 'granting') return;
      const error = outcome.ok ? failureOf(op, outcome.value) : outcome.error;
      if (error !== null || !outcome.ok) {
        this.#end();
        return done(error);
      }
      this.#id = outcome.value.lease ?? 0;
      this.#state = 'held';
      this.#forgetCore = this.#options.core.onClose(() => this.#lose('the client was closed'));
      this.#trust(asked);
      if (this.#state === 'held') done(null);
      else done(lost('the grant arrived too late'));
    });
  }

  /**
   * Revokes a granted lease and deletes its keys. This is useful even for a lost lease: log time stops while
   * the cluster is down, so the lease may still exist.
   */
  revoke(deadlineMs: number, done: (outcome: CallOutcome<unknown>) => void): PendingCall {
    this.#end();
    return this.#write({ op: 'lease-revoke', lease: this.#id }, deadlineMs, done);
  }

  /** Stops renewing the lease and lets it expire. */
  abandon(): void {
    this.#end();
  }

  #keepAlive(): void {
    const leftMs = this.#leftMs;
    if (leftMs <= 0) return this.#lose('this process or machine was paused for too long');
    const deadlineMs = this.#options.clock.monotonicMs() + leftMs;
    this.#write({ op: 'lease-keep-alive', lease: this.#id }, deadlineMs, (outcome, asked) => {
      if (this.#state !== 'held') return;
      // Try again. If there is not enough time left, the loss timer fires first.
      if (!outcome.ok) this.#schedule();
      else if (outcome.value.status === 'ok') this.#trust(asked);
      else this.#lose('the cluster expired or revoked it');
    });
  }

  /** Records that the lease was alive at some point after `confirmed` started. */
  #trust(confirmed: Stopwatch): void {
    this.#confirmed = confirmed;
    this.#lossTimer?.cancel();
    const leftMs = this.#leftMs;
    if (leftMs <= 0) return this.#lose('the confirmation arrived too late');
    this.#lossTimer = this.#options.clock.setTimer(leftMs, () =>
      this.#lose('it could not be renewed in time'),
    );
    this.#schedule(confirmed.elapsedMs);
  }

  /** The interval includes the time that the last response took, so that a slow cluster gets the next keep-alive in time. */
  #schedule(elapsedMs = 0): void {
    const { clock, ttlMs } = this.#options;
    this.#keepAliveTimer?.cancel();
    const delayMs = Math.max(0, ttlMs * TRUSTED_SHARE * KEEP_ALIVE_SHARE - elapsedMs);
    this.#keepAliveTimer = clock.setTimer(delayMs, () => this.#keepAlive());
  }

  #lose(reason: string): void {
    if (this.#state !== 'held') return;
    const wasReported = this.#id !== 0 && this.#keepAliveTimer !== null;
    this.#end();
    if (wasReported) this.#options.onLost(lost(reason));
  }

  #end(): void {
    this.#state = 'over';
    this.#forgetCore();
    this.#keepAliveTimer?.cancel();
    this.#lossTimer?.cancel();
    const call = this.#call;
    this.#call = null;
    call?.end('ABORTED');
  }

  #write(
    op: LeaseOp,
    deadlineMs: number,
    done: (outcome: LeaseOutcome, asked: Stopwatch) => void,
  ): PendingCall {
    const { core, clock } = this.#options;
    const asked = new Stopwatch(clock);
    const call = core.write({ ops: [op], atomic: false, fence: null, deadlineMs }, (outcome) => {
      if (this.#call === call) this.#call = null;
      if (!outcome.ok) return done(outcome, asked);
      const [value] = outcome.value;
      done(value === undefined ? { ok: false, error: noResult() } : { ok: true, value }, asked);
    });
    this.#call = call;
    return call;
  }
}

type LeaseOp = Extract<Op, { op: 'lease-grant' | 'lease-keep-alive' | 'lease-revoke' }>;
type LeaseOutcome = CallOutcome<OpResult>;

const lost = (reason: string): KvraftError => new KvraftError('LEASE_LOST', `the lease was lost: ${reason}`);

const noResult = (): KvraftError =>
  new KvraftError('INTERNAL', 'the server returned no result for a write', { outcome: 'unknown' });
