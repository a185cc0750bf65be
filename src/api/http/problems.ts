/** The problems of a cluster, as `kvraft status --json` and `/v1/cluster` list them. */

/**
 * - `critical`: the cluster cannot serve, or data is damaged or lost.
 * - `warning`: the cluster serves, but needs an operator.
 * - `notice`: an operation is in progress, or a fault has been repaired.
 */
export type Severity = 'critical' | 'warning' | 'notice';

export interface Problem {
  /** Identifies the kind of problem, such as `no-quorum`. Codes are stable, but later releases can add more. */
  readonly code: string;
  readonly severity: Severity;
  /** The servers that have the problem. Empty if it concerns the whole cluster or a monitor. */
  readonly servers: readonly number[];
  /** What is wrong, in lower case and without a final period. It can contain user text, such as a prefix. */
  readonly summary: string;
  /** What the operator should do, in the same form. Commands are enclosed in backticks. */
  readonly nextStep: string;
}
