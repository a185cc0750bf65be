/** The public types for leases, locks, elections and registrations. Times are in milliseconds. */
import type { EventEmitter } from 'node:events';
import type { KvraftError } from '../common/errors.ts';
import type { Entry } from './entry.ts';
import type { Bytes, CallOptions, Fence, ReadOptions } from './options.ts';

/** Options for anything that the client keeps alive while this process runs and can reach the cluster. */
interface Renewed {
  /**
   * Milliseconds without a keep-alive after which the cluster lets the lease or lock expire, by the cluster's
   * clock. Default: 10,000. The client treats it as lost slightly earlier.
   */
  readonly ttl?: number;
}

export interface LeaseOptions extends CallOptions, Renewed {}

/** Without `timeout`, `lock` waits indefinitely, and `tryLock` uses the client's `timeout`. */
export interface LockOptions extends CallOptions, Renewed {}

export interface ElectionOptions extends Renewed {}

interface Held {
  /**
   * Aborts as soon as the lease or lock is lost, or may be lost because the client could not renew it in time
   * by its monotonic clock. A paused process runs briefly before it notices, so only writes with a `fence`
   * are safe.
   */
  readonly signal: AbortSignal;
  /** Whether the lease or lock is still held. Checks the clock, so it can turn false before `signal` aborts. */
  readonly isHeld: boolean;
}

/**
 * Keys attached to a lease are deleted when it ends. The client keeps the lease alive until it is revoked or
 * the client is closed.
 */
export interface Lease extends Held, AsyncDisposable {
  readonly id: number;
  /**
   * Ends the lease and deletes its keys, even if the client has failed to keep it alive. Rejects if the
   * cluster does not confirm this within the client's `timeout`; call it again, or let the lease expire.
   * Idempotent.
   */
  revoke(): Promise<void>;
}

/** A lock that this client holds. */
export interface HeldLock extends Held {
  /** A number that increases each time this lock is acquired. */
  readonly fencingToken: number;
  /**
   * Pass this as the `fence` option of writes. They fail with `FENCED` once the lock is released, lost or
   * held by another client.
   */
  readonly fence: Fence;
}

/** The result of `Client.tryLock`: the function's result, or `acquired: false` if the function did not run. */
export type TryLockResult<T> =
  | { readonly acquired: true; readonly value: T }
  | { readonly acquired: false; readonly value?: undefined };

export interface Leadership extends HeldLock, AsyncDisposable {
  /** Gives up the leadership so that another candidate can win. Rejects like `Lease.revoke`. Idempotent. */
  resign(): Promise<void>;
}

/** An election with at most one leader at a time. Its name is a key that holds the leader's value. */
export interface Election {
  /** Resolves when this client becomes the leader. Other clients see `value` in the leader's entry. */
  campaign(value?: Bytes, options?: CallOptions): Promise<Leadership>;
  /** Returns the leader's entry, or `null` if there is no leader. */
  leader(options?: ReadOptions): Promise<Entry | null>;
  /** Yields the current leader's entry and then every change, even in quick succession. `null` means no leader. */
  observe(options?: { readonly signal?: AbortSignal }): AsyncIterable<Entry | null>;
}

export interface RegistrationEvents {
  /** The lease has or may have ended, so the key may be gone. The client is registering again. */
  lost: [reason: KvraftError];
  /** The key has been written again after `lost`. */
  registered: [];
  /**
   * The client has stopped trying, for example because the user lost the permission to write the key. If unhandled,
   * this event terminates the process.
   */
  error: [error: Error];
}

/** A key that exists while this process runs and can reach the cluster. See `Client.register`. */
export interface Registration extends EventEmitter<RegistrationEvents>, AsyncDisposable {
  /** Whether the key has been written under a lease that is still held. */
  readonly isRegistered: boolean;
  /**
   * Stops registering and deletes the key, unless another client has overwritten it. Rejects like `Lease.revoke`.
   * Idempotent.
   */
  deregister(): Promise<void>;
}
