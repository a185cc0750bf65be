import type { KvraftError } from '../base/errors.ts';
import type { Fence, Op } from '../kv/ops.ts';
import type { OpResult } from '../kv/replies.ts';
import type { ReadOutcome } from '../replica/replicator.ts';
import type { Caller } from './access/caller.ts';

export type { ReadOutcome } from '../replica/replicator.ts';
export type WriteOp = Op;
export type WriteResult = OpResult;

/** How writes ended: one result for each, in their order, at log time `stampMs`; else the error says whether they may have happened. */
export type WriteOutcome =
  | {
      readonly ok: true;
      readonly results: readonly WriteResult[];
      /** Why some of several were not done, by their places: their caller may not do that. Their results say `not-applied`. */
      readonly refusals?: ReadonlyMap<number, KvraftError>;
      readonly stampMs: number;
    }
  | { readonly ok: false; readonly error: KvraftError };

/** What holds for all operations of a write; without it, each one stands for itself. */
export interface WriteTerms {
  /** All are done, or none: they are operations on keys then. */
  readonly isAtomic?: boolean;
  /** Nothing is done unless this lock is held under this token. */
  readonly fence?: Fence | undefined;
}

/** A key as it stands. */
export interface ReadRecord {
  /** Belongs to the store: valid within the turn, and not to be written to. */
  readonly value: Uint8Array;
  readonly version: number;
  readonly flags: number;
  /** Log time from which on the key is due to go; 0 if it does not expire. */
  readonly expiresAtMs: number;
  /** Bits of `mark`; absent: none. */
  readonly marks?: number;
}

/**
 * What client protocols ask of the server, on behalf of their connections. Callbacks are never called inside the
 * call that took them, and each is called exactly once, at the deadline at the latest. Deadlines are on the
 * monotonic clock.
 */
export interface KvService {
  /** Executes the writes in their order, each one by itself unless the terms say otherwise, as one proposal. At least one. */
  write(
    ops: readonly WriteOp[],
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    caller: Caller,
    terms?: WriteTerms,
  ): void;
  /**
   * Calls back when the local state holds every write that was acknowledged before this call; `get` answers from
   * that state within the callback, and from a later one after it. `stampMs` of the outcome is the log time that expiries are counted from.
   */
  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void;
  /** Undefined if the key is not there. Linearizable only from the callback of a read barrier on. */
  get(key: string): ReadRecord | undefined;
  /** Within the callback of a write, what that left: also of a key whose time was over with it. */
  stored(key: string): ReadRecord | undefined;
}
