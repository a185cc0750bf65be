import type { Metric } from '../rows/sample.ts';
import { spreadOf } from './results.ts';
import type { Table } from './table.ts';

type Values = Readonly<Record<string, number>>;

/** Back-to-back samples of this build and the other build. */
export type Pair = readonly [Values, Values];

export interface Quotient {
  /** The geometric mean over all pairs. */
  readonly mean: number;
  /** The standard error of the log of the ratios: 0.03 is about 3%. Infinity for a single pair. */
  readonly error: number;
}

/** The mean ratio of the first to the second number of each pair, or null if any number is 0. */
export function meanQuotient(pairs: readonly (readonly [number, number])[]): Quotient | null {
  if (pairs.length === 0 || pairs.some(([a, b]) => !(a > 0 && b > 0))) return null;
  const logs = pairs.map(([a, b]) => Math.log(a / b));
  const mean = logs.reduce((sum, log) => sum + log, 0) / logs.length;
  const squares = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0);
  const error = logs.length === 1 ? Infinity : Math.sqrt(squares / (logs.length - 1) / logs.length);
  return { mean: Math.exp(mean), error };
}

/** Tabulates each metric's median for both builds, and their ratio. */
export function pairedTable(title: string, metrics: readonly Metric[], pairs: readonly Pair[]): Table {
  const lines = metrics.map(({ key, label, digits }) => {
    const figures = pairs.map(([own, other]) => [own[key] ?? 0, other[key] ?? 0] as const);
    const median = (which: 0 | 1): string =>
      (spreadOf(figures.map((pair) => pair[which]))?.median ?? 0).toFixed(digits);
    const quotient = meanQuotient(figures);
    const text = quotient === null ? '–' : `${quotient.mean.toFixed(2)} ± ${quotient.error.toFixed(2)}`;
    return [label, median(0), median(1), text];
  });
  return [[title, 'this build', 'other build', 'this / other'], ...lines];
}
