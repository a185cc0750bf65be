import type { Interval, SystemName } from '../load/job.ts';
import type { ByContender, Contender } from '../systems/variants.ts';

/** One measurement of one system. The name of each value includes its unit. */
export interface Sample {
  readonly values: Readonly<Record<string, number>>;
  readonly intervals?: readonly Interval[];
}

/** One round of a row: all systems in turn. */
export type Round = ByContender<Sample>;

/** A column of a row's table. */
export interface Metric {
  readonly key: string;
  readonly label: string;
  readonly digits: number;
  /** Set if the report compares the variants of kvraft by this metric, as it does by the first one of each row. */
  readonly isCompared?: true;
}

export interface Goal {
  readonly text: string;
  readonly sense: '≤' | '≥';
  readonly bound: number;
  /** Computes the goal's value for one round, or null if the round lacks the data. */
  of(round: Round): number | null;
}

/** The ratio of a kvraft value to the same value of another system. */
export const ratio =
  (key: string, other: Contender, kvraft: Contender = 'kvraft') =>
  (round: Round): number | null => {
    const own = round[kvraft]?.values[key];
    const theirs = round[other]?.values[key];
    return own === undefined || theirs === undefined || theirs === 0 ? null : own / theirs;
  };

/** An absolute value of kvraft. */
export const value =
  (key: string, kvraft: SystemName = 'kvraft') =>
  (round: Round): number | null =>
    round[kvraft]?.values[key] ?? null;
