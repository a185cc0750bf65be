import type { Audit } from '../rows/fill.ts';
import type { Row } from '../rows/row.ts';
import { ratio, type Goal, type Round } from '../rows/sample.ts';
import type { ByContender, Contender } from '../systems/variants.ts';

export interface RowResult {
  readonly row: Row;
  readonly rounds: readonly Round[];
  readonly audits: ByContender<Audit>;
  /** The error of each measurement that failed. */
  readonly failures?: readonly string[];
}

/** The median and range of several values. */
export interface Spread {
  readonly median: number;
  readonly low: number;
  readonly high: number;
}

/** Returns null for an empty list. The median of an even count is the mean of the two middle values. */
export function spreadOf(figures: readonly number[]): Spread | null {
  const sorted = figures.toSorted((a, b) => a - b);
  const low = sorted[0];
  const high = sorted.at(-1);
  if (low === undefined || high === undefined) return null;
  const upper = sorted[Math.floor(sorted.length / 2)] ?? low;
  const lower = sorted[Math.floor((sorted.length - 1) / 2)] ?? low;
  return { median: (lower + upper) / 2, low, high };
}

export function valueSpread(rounds: readonly Round[], system: Contender, key: string): Spread | null {
  return spreadOf(rounds.flatMap((round) => round[system]?.values[key] ?? []));
}

/** The spread of the ratios in each round. */
export const ratioSpread = (
  rounds: readonly Round[],
  key: string,
  own: Contender,
  other: Contender,
): Spread | null => spreadOf(rounds.flatMap((round) => ratio(key, other, own)(round) ?? []));

export interface GoalResult {
  readonly goal: Goal;
  readonly spread: Spread;
  readonly met: boolean;
}

/** Evaluates each goal on the median of its rounds. Goals without data are omitted. */
export function goalResults({ row, rounds }: RowResult): GoalResult[] {
  return row.goals.flatMap((goal) => {
    const spread = spreadOf(rounds.flatMap((round) => goal.of(round) ?? []));
    if (spread === null) return [];
    const met = goal.sense === '≥' ? spread.median >= goal.bound : spread.median <= goal.bound;
    return [{ goal, spread, met }];
  });
}

/** Describes the acknowledged writes that could not be read back. */
export function lostWrites(results: readonly RowResult[]): string[] {
  return results.flatMap(({ row, audits }) =>
    Object.entries(audits).flatMap(([system, { violations }]) =>
      violations.map(
        ({ key, found, lastAcked, lastSent }) =>
          `${row.id}: ${system} holds write ${found} of key ${key}; ${lastAcked} was acknowledged, ${lastSent} the last sent`,
      ),
    ),
  );
}
