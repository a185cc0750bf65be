/** The steps in which a request spends its time. */
export type StepName =
  /** Waiting for a leader to be elected. */
  | 'election'
  /** Waiting behind earlier requests, or for a batch to fill. */
  | 'queue'
  /** Writing and syncing the leader's own log. */
  | 'log'
  /** `send`, `sync` and `answer`: the network path to a follower, its disk sync, and the path back. */
  | 'send'
  | 'sync'
  | 'answer'
  /** Waiting until a quorum has the entry or, for a read, has confirmed the leader. */
  | 'quorum'
  /** The `quorum` step as seen by a follower, including the round trip to the leader. */
  | 'leader'
  /** Waiting until this server has applied the log up to the request. */
  | 'execution'
  | 'reply';

export interface Step {
  readonly name: StepName;
  /** The server on which the step ran. Absent for the server that answered the client. */
  readonly server?: number;
  /** Milliseconds since the start of the request. */
  readonly fromMs: number;
  /** Null if the step had not ended when the trace was last updated. */
  readonly toMs: number | null;
}

/** The timing breakdown of a request. */
export interface SlowRequest {
  /** When the request started, as Unix time in milliseconds on the reporting server's clock. */
  readonly at: number;
  /** The server that received the request from the client. */
  readonly server: number;
  readonly kind: 'write' | 'read';
  /** The operation's name as recorded in the log. For a batch, this is the first operation. */
  readonly operation?: string;
  /** The key, with one byte per character. */
  readonly key?: string;
  /** The number of operations in the batch. */
  readonly operations?: number;
  readonly totalMs: number;
  readonly steps: readonly Step[];
  /** The log index of a write, which links a follower's trace to the leader's. */
  readonly index?: number;
}
