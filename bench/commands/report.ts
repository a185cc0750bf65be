import { spreadOf, type Spread } from '../report/results.ts';
import { grouped, spreadText } from '../report/table.ts';

/** The commands per second in each turn. A server that lacks a command of the cycle has none. */
export interface Timed {
  readonly cycle: string;
  /** Null if the cycle uses no collection of a chosen size. */
  readonly elements: number | null;
  readonly own: readonly number[];
  readonly valkey: readonly number[];
  readonly baseline: readonly number[];
}

const RATIO_GOAL = 0.3;
const WORST_SHOWN = 10;
/** A cycle is reported if larger collections cost kvraft this much more than they cost Valkey. */
const GROWTH_MAX = 4;

const ratioTo = (others: readonly number[], { own }: Timed): Spread | null =>
  spreadOf(others.map((other, turn) => (own[turn] as number) / other));

export function lineOf(timed: Timed): string {
  const { cycle, elements, own, valkey, baseline } = timed;
  const ratio = ratioTo(valkey, timed);
  const gain = ratioTo(baseline, timed);
  return [
    (ratio === null ? 'not in Valkey' : spreadText(ratio)).padEnd(17),
    `${grouped(spreadOf(own)?.median ?? 0, 0).padStart(9)}/s`,
    ...(gain === null ? [] : [`${spreadText(gain)} × baseline`.padEnd(28)]),
    elements === null ? cycle : `${cycle}  [${grouped(elements, 0)}]`,
  ].join('  ');
}

export function summaryOf(results: readonly Timed[]): string {
  const ranked = results
    .flatMap((timed) =>
      timed.valkey.length === 0 ? [] : { timed, ratio: ratioTo(timed.valkey, timed)?.median ?? 0 },
    )
    .sort((a, b) => a.ratio - b.ratio);
  const median = spreadOf(ranked.map(({ ratio }) => ratio))?.median;
  if (median === undefined) return 'No cycle ran on both servers.';
  const missed = ranked.filter(({ ratio }) => ratio < RATIO_GOAL).length;
  const growing = ranked.filter(({ timed: { cycle, elements }, ratio }) =>
    ranked.some(
      (other) =>
        other.timed.cycle === cycle &&
        (other.timed.elements ?? 0) < (elements ?? 0) &&
        other.ratio > GROWTH_MAX * ratio,
    ),
  );
  return [
    '',
    `The median of ${ranked.length} ratios to Valkey is ${median.toFixed(2)}, and ${missed} are below ${RATIO_GOAL}. The worst:`,
    ...ranked.slice(0, WORST_SHOWN).map(({ timed }) => lineOf(timed)),
    ...(growing.length === 0 ? [] : ['', "Costs that grow faster with the collection than Valkey's:"]),
    ...growing.map(({ timed }) => lineOf(timed)),
  ].join('\n');
}
