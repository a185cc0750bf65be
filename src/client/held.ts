import { KvraftError } from '../common/errors.ts';
import { onAbort } from '../base/on-abort.ts';
import type { Lease, Leadership } from './coordination.ts';
import { timeoutMs, ttlMs } from './input.ts';
import { LeaseKeeper } from './lease-keeper.ts';
import { LockKeeper } from './lock-keeper.ts';
import type { Bytes, CallOptions, Fence } from './options.ts';
import type { ClientParts } from './parts.ts';
import type { CallOutcome, PendingCall } from './pending-call.ts';
import { promised } from './sender.ts';

const DEFAULT_TTL_MS = 10_000;
/** A shorter lease would spend most of its lifetime in transit to the servers. */
const TTL_MS_MIN = 100;

/** Validates a lease's TTL and applies the default and the minimum. Throws `INVALID_ARGUMENT`. */
export function leaseTtlMs(ttl: unknown): number {
  return Math.max(TTL_MS_MIN, ttlMs(ttl ?? DEFAULT_TTL_MS));
}

/** Returns a call's deadline on the monotonic clock, or Infinity if it has no timeout. */
export function deadlineOf({ clock }: ClientParts, { timeout }: CallOptions): number {
  return timeout === undefined ? Infinity : clock.monotonicMs() + timeoutMs(timeout, 'timeout');
}

/** Makes a release function idempotent: it runs once, but can be retried after a failure. */
function ending(
  { core, clock, timeoutMs }: ClientParts,
  end: (deadlineMs: number, done: (outcome: CallOutcome<unknown>) => void) => PendingCall,
): () => Promise<void> {
  let ended: Promise<void> | null = null;
  const run = async (): Promise<void> => {
    try {
      await promised(core, undefined, (done) => end(clock.monotonicMs() + timeoutMs, done));
    } catch (error) {
      ended = null;
      throw error;
    }
  };
  return () => (ended ??= run());
}

/** A lease that the client keeps alive. */
export class HeldLease implements Lease {
  readonly #keeper: LeaseKeeper;
  readonly #lost = new AbortController();
  readonly #revoke: () => Promise<void>;

  private constructor(parts: ClientParts, ttl: number) {
    this.#keeper = new LeaseKeeper({ ...parts, ttlMs: ttl, onLost: (error) => this.#lost.abort(error) });
    this.#revoke = ending(parts, (deadlineMs, done) => this.#keeper.revoke(deadlineMs, done));
  }

  static async grant(
    parts: ClientParts,
    ttl: number,
    deadlineMs: number,
    signal?: AbortSignal,
  ): Promise<HeldLease> {
    const lease = new HeldLease(parts, ttl);
    await promised<null>(parts.core, signal, (done) => {
      lease.#keeper.grant(deadlineMs, (error) =>
        done(error === null ? { ok: true, value: null } : { ok: false, error }),
      );
      return {
        deadlineMs,
        end: (code, cause) => {
          lease.#keeper.abandon();
          done({ ok: false, error: new KvraftError(code, 'the lease was not granted', { cause }) });
        },
      };
    });
    return lease;
  }

  get id(): number {
    return this.#keeper.id;
  }

  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  get isHeld(): boolean {
    return this.#keeper.isHeld;
  }

  revoke(): Promise<void> {
    return this.#revoke();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }
}

export interface HoldOptions {
  readonly name: Bytes;
  /** The lock's name in wire format. */
  readonly key: string;
  readonly value: Uint8Array;
  readonly ttlMs: number;
  readonly deadlineMs: number;
  /** See `LockKeeperOptions`. */
  readonly failsIfHeld: boolean;
  readonly signal: AbortSignal | undefined;
}

/** A lock that has been acquired and is being kept alive. */
export class HeldKey implements Leadership {
  /** The reason why the lock was lost, or null. */
  lost: KvraftError | null = null;
  readonly #keeper: LockKeeper;
  readonly #name: Bytes;
  readonly #ended = new AbortController();
  /** Removes the listener from the caller's signal, which may outlive the lock by far. */
  readonly #forgetSignal: () => void;
  readonly #release: () => Promise<void>;

  private constructor(parts: ClientParts, { name, signal, ...options }: HoldOptions) {
    this.#name = name;
    this.#keeper = new LockKeeper({ ...parts, ...options, onLost: (error) => this.#onLost(error) });
    this.#release = ending(parts, (deadlineMs, done) => this.#keeper.release(deadlineMs, done));
    this.#forgetSignal = onAbort(signal, () => this.#ended.abort(signal?.reason));
  }

  /** Waits for the lock. The caller's signal cancels the wait, and later also aborts the lock's own signal. */
  static async acquire(parts: ClientParts, options: HoldOptions): Promise<HeldKey> {
    const held = new HeldKey(parts, options);
    try {
      await promised<number>(parts.core, options.signal, (done) => held.#keeper.acquire(done));
      return held;
    } catch (error) {
      held.#forgetSignal();
      throw error;
    }
  }

  get fencingToken(): number {
    return this.#keeper.token;
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  get isHeld(): boolean {
    return this.#keeper.isHeld;
  }

  get fence(): Fence {
    return { lock: this.#name, token: this.fencingToken };
  }

  resign(): Promise<void> {
    this.#forgetSignal();
    return this.#release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resign();
  }

  #onLost(error: KvraftError): void {
    this.lost = error;
    this.#forgetSignal();
    this.#ended.abort(error);
  }
}
