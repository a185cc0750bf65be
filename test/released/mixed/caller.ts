import type { Invocation, OperationKind, OperationResult } from '#dist/verification/linearizability/index.js';

/** Performs the operations of a history over one protocol, one call at a time. */
export interface Caller {
  /** The operations that the protocol supports. Repeating one increases its weight. */
  readonly kinds: readonly OperationKind[];
  /** Resolves when the caller is connected to a server. */
  ready(): Promise<void>;
  /** Whether the caller retries until it gets a result, in which case any failure is a bug. */
  readonly retries: boolean;
  /** Rejects if there is no result. The operation may then have been applied, or may be applied later. */
  call(invocation: Invocation): Promise<OperationResult>;
  close(): Promise<void>;
}
