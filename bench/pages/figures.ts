/** Reads figures from a run, and formats them. A figure that the run lacks shows as a dash. */
import type { SystemName } from '../load/job.ts';
import { spreadOf, valueSpread } from '../report/results.ts';
import { grouped } from '../report/table.ts';
import { ratio, type Round } from '../rows/sample.ts';
import type { Run } from './record.ts';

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

export const medianOf = (run: Run, { row, key }: Figure, system: SystemName): number =>
  valueSpread(roundsOf(run, row), system, key)?.median ?? NaN;

/** Formats a figure with this many significant digits, and at most one decimal, or two below 1. */
export function text(figure: number, digits = 3): string {
  if (!Number.isFinite(figure)) return '–';
  const decimals = figure > 0 && figure < 1 ? 2 : figure < 10 ? 1 : 0;
  return grouped(Number(figure.toPrecision(digits)), decimals);
}

/** The median of the ratios in each round. */
export function ratioText(run: Run, { row, key }: Figure, own: SystemName, peer: SystemName): string {
  const ratios = roundsOf(run, row).flatMap((round) => ratio(key, peer, own)(round) ?? []);
  return spreadOf(ratios)?.median.toFixed(2) ?? '–';
}

/** The figure of kvraft, that of the other store, and their ratio. */
export const comparisonCells = (run: Run, comparison: Comparison): [string, string, string] => [
  text(medianOf(run, comparison, comparison.own)),
  text(medianOf(run, comparison, comparison.peer)),
  ratioText(run, comparison, comparison.own, comparison.peer),
];

/** A line for a table that compares kvraft with several stores. */
export function comparisonLine(run: Run, comparison: Comparison): string[] {
  const [own, peer, quotient] = comparisonCells(run, comparison);
  return [comparison.label, own, `${comparison.peerLabel}: ${peer}`, quotient];
}

/** A run records only the systems that took part, so Valkey may be there only as `valkey-async`. */
export const versionIn = ({ versions }: Run, name: string): string =>
  (versions[name] ?? versions[`${name}-async`])?.replace(/^v/, '') ?? '–';

const list = new Intl.ListFormat('en-GB');

/** States the versions, settings and machine of a run. */
export function conditions(run: Run, ...peers: ('Valkey' | 'Kvrocks' | 'etcd')[]): string {
  const { machine, settings } = run;
  const history =
    settings.historyMib === undefined ? '' : ` except for a history of ${settings.historyMib} MiB`;
  const others = list.format(peers.map((peer) => `${peer} ${versionIn(run, peer.toLowerCase())}`));
  return `These figures are from one run of kvraft ${versionIn(run, 'kvraft')} on Node.js ${versionIn(run, 'node')},
    with default settings${history}, beside ${others}. All servers and the client share ${machine.cores} cores
    (${machine.processor}), ${machine.memoryGib} GiB of memory and a disk that syncs in
    ${machine.syncP50Ms.toFixed(2)} ms. The load average before the run was ${machine.loadAverage}.`;
}

export const turnsText = ({ settings: { rounds, seconds, warmUp } }: Run): string =>
  `${rounds === 1 ? 'from one turn' : `the median of ${rounds} turns`} of ${seconds} s, after ${warmUp} s of warm-up`;
