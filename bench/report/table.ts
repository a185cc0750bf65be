import type { Round } from '../rows/sample.ts';
import type { Contender } from '../systems/variants.ts';
import { goalResults, ratioSpread, valueSpread, type RowResult, type Spread } from './results.ts';

/** A table of strings. The first row is the header. */
export type Table = readonly (readonly string[])[];

export const grouped = (figure: number, digits: number): string =>
  figure.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });

/** Formats a number with about three significant digits. */
const compact = (figure: number): string =>
  grouped(figure, Math.abs(figure) >= 100 ? 0 : Math.abs(figure) >= 10 ? 1 : 2);

export function spreadText({ median, low, high }: Spread): string {
  return low === high ? compact(median) : `${compact(median)} (${compact(low)}–${compact(high)})`;
}

/** Tabulates every goal and its result. */
export function goalsTable(results: readonly RowResult[]): Table {
  const lines = results.flatMap((result) =>
    goalResults(result).map(({ goal, spread, met }) => [
      result.row.title,
      goal.text,
      spreadText(spread),
      met ? 'yes' : 'no',
    ]),
  );
  return [['work', 'goal', 'measured (lowest–highest round)', 'met'], ...lines];
}

const contendersIn = (rounds: readonly Round[]): Contender[] => [
  ...new Set(rounds.flatMap((round) => Object.keys(round) as Contender[])),
];

function ratioText(rounds: readonly Round[], key: string, own: Contender, other: Contender): string {
  const spread = ratioSpread(rounds, key, own, other);
  return spread === null ? '–' : spreadText(spread);
}

/** Tabulates the ratio of kvraft to each of its variants, such as an earlier build. */
export function variantsTable(results: readonly RowResult[]): Table {
  const lines = results.flatMap(({ row, rounds }) =>
    contendersIn(rounds).flatMap((variant) => {
      const system = variant.split('@')[0] as Contender;
      if (system === variant) return [];
      return row.metrics
        .filter(({ isCompared }, index) => index === 0 || isCompared)
        .map(({ key, label }) => [row.id, label, variant, ratioText(rounds, key, system, variant)]);
    }),
  );
  return [['row', 'figure', 'variant', 'main ÷ variant (lowest–highest round)'], ...lines];
}

/** Tabulates a row's medians. The first metric also has its range, and its ratio to the row's peer. */
export function figuresTable({ row, rounds }: RowResult): Table {
  const peers = row.peer === undefined ? [] : [row.peer];
  const lines = contendersIn(rounds).map((system) => [
    system,
    ...row.metrics.map((metric, i) => cell(system, metric, i)),
    ...peers.map((peer) =>
      system === peer ? '' : ratioText(rounds, row.metrics[0]?.key ?? '', system, peer),
    ),
  ]);
  return [
    [row.title, ...row.metrics.map(({ label }) => label), ...peers.map((peer) => `÷ ${peer}`)],
    ...lines,
  ];

  function cell(system: Contender, metric: (typeof row.metrics)[number], index: number): string {
    const spread = valueSpread(rounds, system, metric.key);
    if (spread === null) return '–';
    const { median, low, high } = spread;
    const text = grouped(median, metric.digits);
    return index > 0 || low === high
      ? text
      : `${text} (${grouped(low, metric.digits)}–${grouped(high, metric.digits)})`;
  }
}

/** Formats a table for a terminal: the first column is left-aligned, the others right-aligned. */
export function plainText(table: Table): string {
  const widths = (table[0] ?? []).map((_, column) =>
    Math.max(...table.map((line) => line[column]?.length ?? 0)),
  );
  return table
    .map((line) =>
      line
        .map((text, column) =>
          column === 0 ? text.padEnd(widths[column] ?? 0) : text.padStart(widths[column] ?? 0),
        )
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}

export function markdown(table: Table): string {
  const [head = [], ...lines] = table;
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((text) => text.replaceAll('|', '\\|')).join(' | ')} |`;
  const rule = head.map((_, column) => (column === 0 ? '---' : '---:'));
  return [line(head), line(rule), ...lines.map(line)].join('\n');
}
