import type { Problem } from '#dist/api/http/problems.js';
import type { ProblemCode } from '#dist/server/problems/problems.js';
import type { FaultCluster, Layout } from './fault-cluster.ts';

/** A row in the table of faults that `kvraft status` must diagnose. */
export interface Fault extends Layout {
  readonly name: string;
  /** The first problem. */
  readonly code: ProblemCode;
  readonly summary: RegExp;
  readonly advice: RegExp;
  /** Default: 0. */
  readonly exitCode?: number;
  /** Starts the cluster, and plants the fault. */
  plant(cluster: FaultCluster): Promise<Planted>;
}

export interface Planted {
  /** The servers that the problem names. */
  readonly blamed: readonly number[];
  /** The running servers that fail their readiness check. All others must pass it. */
  readonly unready?: readonly number[];
  /** The server whose metrics must show the problem. Default: the first one that is ready, or else running. */
  readonly observer?: number;
  /** Does what the advice says. */
  readonly follow: (problem: Problem) => unknown;
}
