/** The information passed to a state machine with each command. It is identical on all replicas. */
export interface Context {
  /** A cluster-wide sequence number of executed commands, starting at 1. It is unique, so it can serve as an id. */
  readonly number: number;
  /**
   * The cluster time in milliseconds. It never decreases, and it pauses while the whole cluster is down. Use
   * it for durations only. If a command needs the wall-clock time, include that in the command.
   */
  readonly timeMs: number;
}

/**
 * Your application state, which every replica holds in memory. All replicas execute the same commands in the
 * same order and must reach the same state, so the methods must be deterministic: they must not depend on
 * clocks, random numbers, files or the network.
 *
 * An exception from `apply` is passed to the proposer, like a result. An exception from any other method
 * stops the replica.
 */
export interface StateMachine<Result = unknown> {
  /**
   * Executes a command and returns its result, which only the proposing replica uses. Must be synchronous:
   * returning a promise stops the replica.
   */
  apply(command: Buffer, context: Context): Result;
  /**
   * Serializes the whole state. A string is encoded as UTF-8. Called when the log reaches its size limit, and on close.
   */
  snapshot(): string | Uint8Array;
  /** Replaces the whole state with a snapshot. Not called if no snapshot exists yet, so the initial state is kept. */
  restore(snapshot: Buffer): void;
  /**
   * Returns the cluster time at which `expire` is next due, or null if nothing is due. Called often, so keep it cheap.
   */
  nextDeadlineMs?(): number | null | undefined;
  /** Removes whatever has expired at `timeMs`. Runs like a command: on all replicas, at the same log position. */
  expire?(context: Context): void;
}
