import type { Clock, Timer } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { Stopwatch } from '../base/stopwatch.ts';
import type { OpResult } from '../protocols/rpc/wire/rpc-replies.ts';
import type { Op } from '../protocols/rpc/wire/rpc-requests.ts';
import { failureOf } from '../wire/op-failures.ts';
import type { ClientCore } from './core.ts';
import type { CallOutcome, PendingCall } from './pending-call.ts';

/** The part of a lease's time after which the client no longer counts on it: clocks do not run equally fast. */
const TRUSTED_SHARE = 0.9;
/** Parts of the trusted time after which the lease is kept alive: two attempts may fail. */
const KEEP_ALIVE_SHARE = 1 / 3;

export interface LeaseKeeperOptions {
  readonly core: ClientCore;
  readonly clock: Clock;
  readonly ttlMs: number;
  /** Called once, when the lease has ended or may have, unless `revoke` or `abandon` was called before. */
  readonly onLost: (error: KvraftError) => void;
}

/**
 * Gets a lease and keeps it alive. The cluster ends a lease by its own time, which runs no faster than real time; so
 * the lease lasts at least its time to live from the moment at which the client asked for it, or asked to keep it
 * alive. The client counts on nine tenths of that, by its own clocks, and on nothing else: it needs no answer to know
 * that the lease may be lost.
 */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  #id = 0;
  /** Since the lease was asked for, or asked to be kept alive, and was alive after that. */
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

  /** 0 before it is granted. */
  get id(): number {
    return this.#id;
  }

  /** Whether the lease has surely not ended. Also true to the moment after a pause of this process, or of the machine. */
  get isHeld(): boolean {
    return this.#state === 'held' && this.#leftMs > 0;
  }

  /** How long the lease will surely not end. */
  get #leftMs(): number {
    return this.#options.ttlMs * TRUSTED_SHARE - this.#confirmed.elapsedMs;
  }

  /** Asks for the lease until it is granted; `done` is called once, unless `abandon` is called before. */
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
      else done(lost('its grant came too late'));
    });
  }

  /**
   * Ends a lease that was granted, and with it its keys; `done` is told whether that is known. Also one that was lost: the
   * cluster's time stands still while the cluster is down, and its leases last as much longer.
   */
  revoke(deadlineMs: number, done: (outcome: CallOutcome<unknown>) => void): PendingCall {
    this.#end();
    return this.#write({ op: 'lease-revoke', lease: this.#id }, deadlineMs, done);
  }

  /** Keeps it alive no longer; it ends by itself. */
  abandon(): void {
    this.#end();
  }

  #keepAlive(): void {
    const leftMs = this.#leftMs;
    if (leftMs <= 0) return this.#lose('this process or its machine stood still for too long');
    const deadlineMs = this.#options.clock.monotonicMs() + leftMs;
    this.#write({ op: 'lease-keep-alive', lease: this.#id }, deadlineMs, (outcome, asked) => {
      if (this.#state !== 'held') return;
      // There may be time for another attempt; if not, the other timer says so.
      if (!outcome.ok) this.#schedule();
      else if (outcome.value.status === 'ok') this.#trust(asked);
      else this.#lose('the cluster has ended it');
    });
  }

  /** The lease was alive at some moment after this began to run. */
  #trust(confirmed: Stopwatch): void {
    this.#confirmed = confirmed;
    this.#lossTimer?.cancel();
    const leftMs = this.#leftMs;
    if (leftMs <= 0) return this.#lose('it was not heard of in time');
    this.#lossTimer = this.#options.clock.setTimer(leftMs, () =>
      this.#lose('it could not be kept alive in time'),
    );
    this.#schedule();
  }

  #schedule(): void {
    const { clock, ttlMs } = this.#options;
    this.#keepAliveTimer?.cancel();
    const delayMs = ttlMs * TRUSTED_SHARE * KEEP_ALIVE_SHARE;
    this.#keepAliveTimer = clock.setTimer(delayMs, () => this.#keepAlive());
  }

  #lose(reason: string): void {
    if (this.#state !== 'held') return;
    const wasToldOf = this.#id !== 0 && this.#keepAliveTimer !== null;
    this.#end();
    if (wasToldOf) this.#options.onLost(lost(reason));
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

const lost = (reason: string): KvraftError => new KvraftError('LEASE_LOST', `the lease is lost: ${reason}`);

const noResult = (): KvraftError =>
  new KvraftError('INTERNAL', 'a write without a result', { outcome: 'unknown' });
