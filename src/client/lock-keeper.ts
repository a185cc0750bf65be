import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import { parseReply, type OpResult } from '../api/rpc/rpc-replies.ts';
import type { Op } from '../api/rpc/rpc-requests.ts';
import { failureOf } from '../api/wire/op-failures.ts';
import type { ClientCore } from './core.ts';
import { LeaseKeeper } from './lease-keeper.ts';
import { endError, type CallOutcome, type EndCode, type PendingCall } from './pending-call.ts';

export interface LockKeeperOptions {
  readonly core: ClientCore;
  readonly clock: Clock;
  /** The lock's key, with one character per byte. */
  readonly key: string;
  /** The key's value while the lock is held, which operators and election observers can read. */
  readonly value: Uint8Array;
  readonly ttlMs: number;
  /** The deadline on the monotonic clock, or Infinity to wait for the lock indefinitely. */
  readonly deadlineMs: number;
  /** If true, `acquire` fails with `EXISTS` instead of waiting for another holder. */
  readonly failsIfHeld?: boolean;
  /** Called once if an acquired lock is or may be lost, even if this is only discovered by `release`. */
  readonly onLost: (error: KvraftError) => void;
}

/**
 * Acquires, keeps and releases a lock. The client that creates the lock's key holds the lock. The key is
 * attached to that client's lease, and its version is the fencing token. Other clients wait until the key is
 * deleted.
 *
 * A call that ends without a response may still have created the key. That is harmless, because the key
 * expires with the lease, which is no longer renewed.
 */
export class LockKeeper implements PendingCall {
  readonly #options: LockKeeperOptions;
  #done: (outcome: CallOutcome<number>) => void = () => undefined;
  #lease: LeaseKeeper | null = null;
  #call: PendingCall | null = null;
  #state: 'acquiring' | 'held' | 'over' = 'acquiring';
  #token = 0;
  /** The lease that the lock's key is attached to. */
  #leaseId = 0;
  /** The leases under which this keeper has tried to create the key, if it does not wait. */
  readonly #tried: number[] = [];

  constructor(options: LockKeeperOptions) {
    this.#options = options;
  }

  get deadlineMs(): number {
    return this.#options.deadlineMs;
  }

  /** True if the lock is definitely still held. */
  get isHeld(): boolean {
    return this.#state === 'held' && this.#lease?.isHeld === true;
  }

  get token(): number {
    return this.#token;
  }

  /** Starts acquiring the lock. `done` is called asynchronously with the fencing token or an error. */
  acquire(done: (outcome: CallOutcome<number>) => void): PendingCall {
    this.#done = done;
    this.#begin();
    return this;
  }

  /** Stops trying to acquire the lock. */
  end(code: EndCode, cause?: unknown): void {
    this.#fail(endError(code, false, cause));
  }

  /** Releases an acquired lock. This is useful even for a lost lock, for the reason given at `LeaseKeeper.revoke`. */
  release(deadlineMs: number, done: (outcome: CallOutcome<unknown>) => void): PendingCall {
    const { core, key, onLost } = this.#options;
    const { isHeld } = this;
    const wasLost = this.#state !== 'held';
    this.#state = 'over';
    this.#lease?.abandon();
    const ops = [
      { op: 'delete', key, version: this.#token },
      { op: 'lease-revoke', lease: this.#leaseId },
    ] as const;
    return core.write({ ops, atomic: false, fence: null, deadlineMs }, (outcome) => {
      const results = outcome.ok ? outcome.value : [];
      const [deleted, revoked] = results;
      // If the lease still existed or cannot have expired yet, another client removed the key or revoked the lease.
      // Otherwise, the lease may have expired only after this call began.
      const wasTaken = revoked?.status === 'ok' || (outcome.ok && this.#lease?.mayHaveExpired === false);
      if (!wasLost && deleted?.status !== 'deleted' && (wasTaken || !isHeld))
        onLost(lockLost('it expired, or its key was deleted'));
      done(outcome);
    });
  }

  #begin(): void {
    const { core, clock, ttlMs } = this.#options;
    const lease = new LeaseKeeper({ core, clock, ttlMs, onLost: (error) => this.#leaseLost(lease, error) });
    this.#lease = lease;
    lease.grant(this.deadlineMs, (error) => {
      if (this.#lease !== lease || this.#state !== 'acquiring') return;
      if (error === null) this.#take(lease);
      else if (error.code === 'LEASE_LOST') this.#begin();
      else this.#fail(error);
    });
  }

  /** Tries to create the lock's key. */
  #take(lease: LeaseKeeper): void {
    const { core, key, value, failsIfHeld } = this.#options;
    const op = { op: 'set', key, value, flags: 0, ttlMs: 0, when: 'absent', lease: lease.id } as const;
    // An earlier attempt may have created the key under a lease that was then lost. That is not another holder.
    const revokes = this.#tried.map((id) => ({ op: 'lease-revoke', lease: id }) as const);
    if (failsIfHeld === true) this.#tried.push(lease.id);
    const request = { ops: [...revokes, op], atomic: false, fence: null, deadlineMs: this.deadlineMs };
    this.#call = core.write(request, (outcome) => {
      if (this.#lease !== lease || this.#state !== 'acquiring') return;
      this.#call = null;
      if (!outcome.ok) return this.#fail(outcome.error);
      const result = outcome.value.at(-1);
      if (result === undefined) return this.#fail(unexpected('no result'));
      this.#taken(lease, op, result);
    });
  }

  #taken(lease: LeaseKeeper, op: Op, result: OpResult): void {
    const { status, version } = result;
    if (status === 'ok') {
      if (!lease.isHeld) return this.#retry(lease);
      this.#state = 'held';
      this.#token = version;
      this.#leaseId = lease.id;
      this.#done({ ok: true, value: version });
    } else if (status === 'exists') {
      if (this.#options.failsIfHeld === true)
        this.#fail(new KvraftError('EXISTS', 'the lock is held', { version }));
      else this.#wait(lease);
    } else if (status === 'lease-not-found') {
      lease.abandon();
      this.#begin();
    } else this.#fail(failureOf(op, result) ?? unexpected(status));
  }

  /**
   * Starts over when the key was created but the response arrived after the lease might have expired. Even if
   * a later response shows that the lease is alive, the client cannot be sure that it held the lock
   * throughout.
   */
  #retry(lease: LeaseKeeper): void {
    this.#drop(lease);
    this.#begin();
  }

  /** Makes a brief attempt to revoke an unneeded lease and free its keys. */
  #drop(lease: LeaseKeeper): void {
    if (lease.id === 0) return lease.abandon();
    lease.revoke(this.#options.clock.monotonicMs() + REVOKE_MS_MAX, () => undefined);
  }

  /** Waits until the lock may be free, and then tries again. The server wakes its waiters one at a time. */
  #wait(lease: LeaseKeeper): void {
    const { core, key, deadlineMs } = this.#options;
    const request = { type: 'turn', key } as const;
    this.#call = core.call(
      { request, parse: parseReply.done, deadlineMs, waits: true, only: null },
      (outcome) => {
        if (this.#lease !== lease || this.#state !== 'acquiring') return;
        this.#call = null;
        if (outcome.ok) return this.#take(lease);
        const { error } = outcome;
        // If the timeout has another cause, such as a lost connection, the lock may not be held at all.
        const isHeld = error.code === 'TIMEOUT' && error.cause === undefined;
        this.#fail(isHeld ? stillHeld(error) : error);
      },
    );
  }

  #leaseLost(lease: LeaseKeeper, error: KvraftError): void {
    if (this.#lease !== lease || this.#state === 'over') return;
    const wasHeld = this.#state === 'held';
    // Clear the lease before ending its call, so that the call's failure does not end the acquisition.
    this.#lease = null;
    this.#endCall();
    if (wasHeld) {
      this.#state = 'over';
      this.#options.onLost(lockLost(error.message));
    } else if (this.#options.core.isClosed) this.#fail(endError('CLOSED', false, undefined));
    else this.#begin();
  }

  #fail(error: KvraftError): void {
    if (this.#state !== 'acquiring') return;
    this.#state = 'over';
    this.#endCall();
    if (this.#lease !== null) this.#drop(this.#lease);
    this.#done({ ok: false, error });
  }

  #endCall(): void {
    const call = this.#call;
    this.#call = null;
    call?.end('ABORTED');
  }
}

/** How long the client tries to revoke an unneeded lease before leaving it to expire. */
const REVOKE_MS_MAX = 5_000;

/** The outcome is unknown, because the client cannot know what the holder did or is still doing. */
const lockLost = (reason: string): KvraftError =>
  new KvraftError('LOCK_LOST', `the lock may have been lost: ${reason}`, { outcome: 'unknown' });

const stillHeld = (cause: KvraftError): KvraftError =>
  new KvraftError('TIMEOUT', 'timed out waiting for the lock', { retryable: true, cause });

const unexpected = (status: string): KvraftError =>
  new KvraftError('INTERNAL', `the lock request failed: ${status}`, { outcome: 'unknown' });
