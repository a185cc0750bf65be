import { spreadOf, type Spread } from '../report/results.ts';
import { grouped, spreadText } from '../report/table.ts';

/** The operations per second in each turn. The original has none if it lacks an operation of the cycle, or does not exist. */
export interface Timed {
  readonly cycle: string;
  /** The number of elements in a collection, or of clients. Null if the cycle depends on neither. */
  readonly size: number | null;
  readonly own: readonly number[];
  readonly original: readonly number[];
  readonly baseline: readonly number[];
}

const RATIO_GOAL = 0.3;
const WORST_SHOWN = 10;
/** A cycle is reported if a larger size costs kvraft this much more than it costs the original. */
const GROWTH_MAX = 4;

const ratioTo = (others: readonly number[], { own }: Timed): Spread | null =>
  spreadOf(others.map((other, turn) => (own[turn] as number) / other));

export function lineOf(timed: Timed): string {
  const { cycle, size, own, original, baseline } = timed;
  const ratio = ratioTo(original, timed);
  const gain = ratioTo(baseline, timed);
  return [
    (ratio === null ? 'no original' : spreadText(ratio)).padEnd(17),
    `${grouped(spreadOf(own)?.median ?? 0, 0).padStart(9)}/s`,
    ...(gain === null ? [] : [`${spreadText(gain)} × baseline`.padEnd(28)]),
    size === null ? cycle : `${cycle}  [${grouped(size, 0)}]`,
  ].join('  ');
}

/** The cycles with a score, from the lowest. */
const rank = (results: readonly Timed[], scoreOf: (timed: Timed) => Spread | null) =>
  results
    .flatMap((timed) => {
      const score = scoreOf(timed)?.median;
      return score === undefined ? [] : { timed, score };
    })
    .sort((a, b) => a.score - b.score);

/** Ranks the cycles by their ratio to the original, and those without one by their rate. */
export function summaryOf(results: readonly Timed[]): string {
  const ratios = rank(results, (timed) => ratioTo(timed.original, timed));
  const rates = rank(results, ({ own, original }) => (original.length === 0 ? spreadOf(own) : null));
  const missed = ratios.filter(({ score }) => score < RATIO_GOAL).length;
  const medianOf = (ranked: typeof ratios): number => spreadOf(ranked.map(({ score }) => score))?.median ?? 0;
  const section = (title: string, ranked: typeof ratios): string[] =>
    ranked.length === 0 ? [] : ['', title, ...ranked.map(({ timed }) => lineOf(timed))];
  const growing = [ratios, rates].flatMap((ranked) =>
    ranked.filter(({ timed: { cycle, size }, score }) =>
      ranked.some(
        (other) =>
          other.timed.cycle === cycle &&
          (other.timed.size ?? 0) < (size ?? 0) &&
          other.score > GROWTH_MAX * score,
      ),
    ),
  );
  return [
    ...section(
      `The median of ${ratios.length} ratios to the original is ${medianOf(ratios).toFixed(2)}, and ${missed} are below ${RATIO_GOAL}. The worst:`,
      ratios.slice(0, WORST_SHOWN),
    ),
    ...section(
      `The median of ${rates.length} rates without an original is ${grouped(medianOf(rates), 0)}/s. The lowest:`,
      rates.slice(0, WORST_SHOWN),
    ),
    ...section(`Ratios or rates that a larger size divides by more than ${GROWTH_MAX}:`, growing),
  ].join('\n');
}
