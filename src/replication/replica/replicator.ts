import type { KvraftError } from '../../common/errors.ts';
import type { HeldState } from '../../storage/store/store.ts';

/**
 * The outcome of a proposal: the state machine's `result`, or an error that says whether the command may have
 * been applied.
 */
export type ProposeOutcome<Result> =
  | {
      readonly ok: true;
      readonly result: Result;
      /**
       * True if this server installed a snapshot after the call, so the command may have been applied earlier
       * with a result that was never seen. Otherwise `result` is from the first application.
       */
      readonly mayBeRepeat?: boolean;
    }
  | { readonly ok: false; readonly error: KvraftError };

/** The outcome of a read barrier. On success, the callback may read the local state at log time `stampMs`. */
export type ReadOutcome =
  | { readonly ok: true; readonly stampMs: number }
  | { readonly ok: false; readonly error: KvraftError };

/** The client that a request comes from. Read only if the request is traced as slow. */
export interface Sender {
  /** Empty if the client has no name. */
  readonly clientName: string;
  readonly user: string;
}

/** Returns the reason why the state must not be read, or null if it may be. */
export type ReadRefusal = () => KvraftError | null;

/** The outcome of `holdState`. */
export type HoldOutcome =
  /** `stampMs` is a log time at which the state was current. It can be much later than the last entry of an idle cluster. */
  | { readonly ok: true; readonly state: HeldState; readonly stampMs: number }
  | { readonly ok: false; readonly error: KvraftError };

/** Provides point-in-time views of the state. */
export interface StateHolder {
  /**
   * Calls `done` once with a committed state that includes every write acknowledged by any server before this
   * call. With `stale`, it includes only what this server has applied.
   */
  holdState(stale: boolean, deadlineMs: number, done: (outcome: HoldOutcome) => void): void;
}

/**
 * The interface between client protocols and either replication engine. Each callback is called exactly once,
 * and never synchronously.
 */
export interface Replicator<Result> {
  /**
   * Applies a command on all replicas, at least once. It is resent if the leader fails, so the state machine
   * must be able to detect repeats, as it does for session commands. `beganMs` is when the caller started
   * waiting, if that was before now. Both times are on the monotonic clock.
   */
  propose(
    command: Uint8Array,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Result>) => void,
    beganMs?: number,
    sender?: Sender,
  ): void;
  /**
   * Calls `done` when the local state includes every write acknowledged by any server before this call.
   * `refusal` is called just before that, and can still reject the read.
   */
  readBarrier(
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    refusal?: ReadRefusal,
    sender?: Sender,
  ): void;
  /** The configured id of the leader, or null if none has been heard from within the election timeout. */
  leaderServer(): number | null;
}
