/** Reads figures from the runs of a part, and formats them. A figure that any run lacks shows as a dash. */
import type { SystemName } from '../load/job.ts';
import { spreadOf } from '../report/results.ts';
import { grouped, markdown } from '../report/table.ts';
import { ratio, value, type Round } from '../rows/sample.ts';
import type { Run, Runs } from './record.ts';

/** Runs agree on a figure if the highest of their medians is at most this many times the lowest. */
const AGREEMENT_FACTOR_MAX = 1.2;

/** One value of the samples of a row. */
export interface Figure {
  readonly row: string;
  readonly key: string;
}

/** A figure of kvraft and of another store. */
export interface Comparison extends Figure {
  readonly label: string;
  readonly own: SystemName;
  readonly peer: SystemName;
  readonly peerLabel: string;
}

export const roundsOf = ({ rows }: Run, id: string): readonly Round[] =>
  rows.find((row) => row.id === id)?.rounds ?? [];

/** Formats a number with this many significant digits, and at most one decimal, or two below 1. */
export function numberText(figure: number, digits = 3): string {
  const rounded = Number(figure.toPrecision(digits));
  return grouped(rounded, rounded > 0 && rounded < 1 ? 2 : rounded < 10 ? 1 : 0);
}

interface Style {
  readonly format?: (figure: number) => string;
  /** Adds the lowest and the highest turn to a median. */
  readonly hasRange?: boolean;
}

/** The median of a figure over the turns of all runs. If the runs disagree, their lowest and highest median instead. */
export function figureText(
  runs: Runs,
  row: string,
  figureOf: (round: Round) => number | null,
  { format = numberText, hasRange = false }: Style = {},
): string {
  const figuresByRun = runs.map((run) => roundsOf(run, row).flatMap((round) => figureOf(round) ?? []));
  const medians = figuresByRun.flatMap((figures) => spreadOf(figures)?.median ?? []);
  const turns = spreadOf(figuresByRun.flat());
  if (turns === null || medians.length < runs.length) return '–';
  const [lowest, highest] = [Math.min(...medians), Math.max(...medians)];
  if (highest > AGREEMENT_FACTOR_MAX * lowest) return `${format(lowest)} to ${format(highest)}`;
  const range = hasRange && turns.low < turns.high ? ` (${format(turns.low)}–${format(turns.high)})` : '';
  return format(turns.median) + range;
}

export const valueText = (runs: Runs, { row, key }: Figure, system: SystemName): string =>
  figureText(runs, row, value(key, system));

export const ratioText = (runs: Runs, { row, key }: Figure, own: SystemName, peer: SystemName): string =>
  figureText(runs, row, ratio(key, peer, own), { format: (figure) => figure.toFixed(2), hasRange: true });

/** The figure of kvraft, that of the other store, and their ratio. */
export const comparisonCells = (runs: Runs, comparison: Comparison): [string, string, string] => [
  valueText(runs, comparison, comparison.own),
  valueText(runs, comparison, comparison.peer),
  ratioText(runs, comparison, comparison.own, comparison.peer),
];

/** A table that compares kvraft with one other store. */
export const comparisonTable = (runs: Runs, title: string, comparisons: readonly Comparison[]): string =>
  markdown([
    [title, 'kvraft', comparisons[0]?.peerLabel ?? '', 'Ratio'],
    ...comparisons.map((comparison) => [comparison.label, ...comparisonCells(runs, comparison)]),
  ]);

/** A line for a table that compares kvraft with several stores. */
export function comparisonLine(runs: Runs, comparison: Comparison): string[] {
  const [own, peer, quotient] = comparisonCells(runs, comparison);
  return [comparison.label, own, `${comparison.peerLabel}: ${peer}`, quotient];
}

/** A run records only the systems that took part, so Valkey may be there only under another of its names. */
export const versionIn = ({ versions }: Run, name: string): string =>
  (versions[name] ?? versions[`${name}-async`] ?? versions[`${name}-alone`])?.replace(/^v/, '') ?? '–';

export function turnsText(runs: Runs): string {
  const { rounds, seconds } = runs[0].settings;
  const turns = rounds * runs.length;
  return `${turns === 1 ? 'from one turn' : `the median of ${turns} turns`} of ${seconds} s`;
}
