import type { Invocation, OperationKind, OperationResult } from '#dist/verification/linearizability/index.js';

/** How clients of one protocol do what a history knows. A caller does one call after the other. */
export interface Caller {
  /** What clients of this protocol can ask for, as often as it stands here. */
  readonly kinds: readonly OperationKind[];
  /** Resolves when there is somebody to ask. */
  ready(): Promise<void>;
  /** Whether it goes on by itself until it has an answer: then every failure is a fault. */
  readonly isPatient: boolean;
  /** Rejects when there is no answer: then it may have happened, or may still happen. */
  call(invocation: Invocation): Promise<OperationResult>;
  close(): Promise<void>;
}
