import type { SystemName } from '../load/job.ts';
import type { System } from '../systems/system.ts';
import type { Goal, Metric, Sample } from './sample.ts';

/** The durations and the number of rounds, from the command line. */
export interface Effort {
  readonly rounds: number;
  readonly measureMs: number;
  readonly warmUpMs: number;
  /** The duration of the endurance run. */
  readonly enduranceMs: number;
}

/** One benchmark, which is measured on several systems in turn. */
export interface Row {
  readonly id: string;
  readonly title: string;
  readonly systems: readonly SystemName[];
  /** The number of keys in the systems. Rows with the same number share their systems. */
  readonly keys: number;
  readonly metrics: readonly Metric[];
  readonly goals: readonly Goal[];
  /** `curves` (for plots) and `long` rows run only on request. */
  readonly group: 'goals' | 'curves' | 'long';
  /** Overrides the number of rounds from the command line. */
  readonly rounds?: number;
  measure(system: System, effort: Effort): Promise<Sample>;
}
