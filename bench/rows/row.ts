import type { SystemName } from '../load/job.ts';
import type { Conditions, System, SystemSetup } from '../systems/system.ts';
import type { Goal, Metric, Sample } from './sample.ts';

/** The durations, sizes and the number of rounds, from the command line. */
export interface Effort {
  readonly rounds: number;
  readonly measureMs: number;
  readonly warmUpMs: number;
  /** The duration of the endurance run. */
  readonly enduranceMs: number;
  /** The duration of the turn in `cloud-tail`. */
  readonly tailMs: number;
  /** The number of jobs in the backlog row, and of keys in the large store. */
  readonly backlogJobs: number;
  readonly storeKeys: number;
}

/** One benchmark, which is measured on several systems in turn. */
export interface Row {
  readonly id: string;
  readonly title: string;
  readonly systems: readonly SystemName[];
  /** The number of keys in the systems. Rows with the same number and conditions share their systems. */
  readonly keys: number;
  /** Simulated hardware for the shared systems. */
  readonly conditions?: Conditions;
  readonly metrics: readonly Metric[];
  readonly goals: readonly Goal[];
  /** If set, the row's table also shows each system's ratio to this one. */
  readonly peer?: SystemName;
  /** `curves` (for plots) and `long` rows run only on request. */
  readonly group: 'goals' | 'curves' | 'long';
  /** Set if the variants of kvraft (`--baseline`, `--node`) also take turns in this row. */
  readonly comparesVariants?: true;
  /** Overrides the number of rounds from the command line. */
  readonly rounds?: number;
  /**
   * If set, kvraft first takes an unrecorded turn that lasts this many warm-ups, because Node.js optimizes the code of a
   * workload only after running it.
   */
  readonly firstWarmUps?: number;
  /** Set if the row kills servers. The keys are read back after it. */
  readonly kills?: true;
  /** If set, each measurement gets a new system with this setup, which `measure` must start. */
  readonly ownSystems?: (effort: Effort) => Partial<SystemSetup>;
  /** The reason why the row cannot run on this machine, or false. */
  readonly whySkipped?: () => string | false;
  measure(system: System, effort: Effort): Promise<Sample>;
}

/** The effort of kvraft's unrecorded first turn, or null if the row has none. */
export function firstTurnOf({ firstWarmUps }: Row, effort: Effort): Effort | null {
  if (firstWarmUps === undefined) return null;
  const ms = firstWarmUps * effort.warmUpMs;
  return { ...effort, measureMs: ms, tailMs: ms };
}
