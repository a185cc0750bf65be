/** The section of docs/performance.md about the rows `cloud-*`. */
import type { SystemName } from '../load/job.ts';
import { valueSpread } from '../report/results.ts';
import { markdown } from '../report/table.ts';
import {
  comparisonLine,
  conditions,
  medianOf,
  ratioText,
  roundsOf,
  text,
  turnsText,
  type Comparison,
} from './figures.ts';
import type { Run, Runs } from './record.ts';

const labels = {
  'kvraft-redis': 'kvraft',
  'kvraft-leases': 'kvraft with `leaseReads`',
  'valkey-async': 'Valkey',
  valkey: 'Valkey with `WAITAOF`',
  kvrocks: 'Kvrocks',
} satisfies { [name in SystemName]?: string };

type Store = keyof typeof labels;

const versus = (peer: Store) => ({ own: 'kvraft-redis', peer, peerLabel: labels[peer] }) as const;
const valkey = versus('valkey-async');
const set = { label: 'SET', row: 'cloud-set', key: 'perSecond' };

const cloudRates: readonly Comparison[] = [
  { ...set, ...valkey },
  { ...set, ...versus('valkey') },
  { ...set, ...versus('kvrocks') },
  { ...valkey, label: 'BullMQ jobs added', row: 'cloud-bullmq', key: 'addedPerSecond' },
  { ...valkey, label: 'BullMQ jobs processed', row: 'cloud-bullmq', key: 'processedPerSecond' },
];

/** The README shows SET beside the Valkey that most teams run, and the slower half of a queue. */
export const cloudSummary = cloudRates.filter(
  ({ peer, key }) => peer === valkey.peer && key !== 'addedPerSecond',
);

const ordinary = { ...valkey, row: 'cloud-ordinary' };

export const ordinaryCosts: readonly Comparison[] = [
  { ...ordinary, label: 'Median SET, ms', key: 'setP50Ms' },
  { ...ordinary, label: 'CPU of all servers, % of a core', key: 'cpuPercent' },
];

interface Column {
  readonly label: string;
  readonly key: string;
  /** Set if the column shows the highest value of all turns instead of their median. */
  readonly isMax?: true;
  readonly hasRatio?: true;
}

const latencyColumns = (command: string): Column[] => [
  { label: `${command.toUpperCase()} p50`, key: `${command}P50Ms`, hasRatio: true },
  { label: 'p99', key: `${command}P99Ms` },
  { label: 'p99.9', key: `${command}P999Ms` },
  { label: 'max', key: `${command}MaxMs`, isMax: true },
];

const ordinaryColumns: readonly Column[] = [
  ...latencyColumns('set'),
  ...latencyColumns('get'),
  { label: 'CPU', key: 'cpuPercent', hasRatio: true },
];

/** A line for each store that took part in the row, and then kvraft's ratios to Valkey. */
function latencyTable(run: Run, row: string, columns = ordinaryColumns): string {
  const rounds = roundsOf(run, row);
  const stores = (Object.keys(labels) as Store[]).filter((store) => rounds.some((round) => round[store]));
  const figures = (store: Store): string[] =>
    columns.map(({ key, isMax }) =>
      text(valueSpread(rounds, store, key)?.[isMax ? 'high' : 'median'] ?? NaN),
    );
  const ratios = (store: Store): string[] =>
    columns.map(({ key, hasRatio }) => (hasRatio ? ratioText(run, { row, key }, store, valkey.peer) : ''));
  return markdown([
    ['Store', ...columns.map(({ label }) => label)],
    ...stores.map((store) => [labels[store], ...figures(store)]),
    ['Ratio to Valkey', ...ratios('kvraft-redis')],
    ['The same with `leaseReads`', ...ratios('kvraft-leases')],
  ]);
}

const shortTurns = (run: Run): string[] => [
  '### Throughput',
  conditions(run, 'Valkey', 'Kvrocks'),
  `Each figure is ${turnsText(run)}. 50 requests are in flight. Kvrocks runs as a primary that syncs every write,
    with two asynchronous replicas.`,
  markdown([
    ['Operations per second', 'kvraft', 'Other store', 'Ratio'],
    ...cloudRates.map((rate) => comparisonLine(run, rate)),
  ]),
  '### Latency at an ordinary load',
  `These figures are from the same run. The maximum is that of all turns. A turn has too few requests for a
    reliable p99.9.`,
  latencyTable(run, 'cloud-ordinary'),
  `With 1 ms added to each round trip between servers, as between availability zones, and the client next to the
    leader:`,
  latencyTable(run, 'cloud-zones'),
];

function longTurn(run: Run): string[] {
  const { tailSeconds, warmUp } = run.settings;
  const calm = (store: Store): string => {
    const ms = medianOf(run, { row: 'cloud-tail', key: 'calmMaxMs' }, store);
    return `${text(ms)} ms for ${labels[store]}`;
  };
  return [
    '### Tail latency',
    conditions(run, 'Valkey'),
    `Each store gets the ordinary load for one turn of ${tailSeconds ?? '–'} s, after ${warmUp} s of warm-up. A long turn
      includes kvraft's checkpoints and scrubs.`,
    latencyTable(run, 'cloud-tail'),
    `Probes detect when the real disk or the whole machine stalls for more than 20 ms. Outside those seconds, the
      slowest request took ${calm('kvraft-redis')}, ${calm('kvraft-leases')} and ${calm('valkey-async')}. The probes do not
      distinguish stalls that the store's own writes cause from others.`,
  ];
}

export function cloudSection({ cloud, tail }: Runs): string[] {
  if (cloud === undefined && tail === undefined) return [];
  return [
    '## A cloud disk',
    `**The sync time is simulated:** the benchmark adds 2 ms to every sync of every store, as a network disk does. The
      delay sets no limit on IOPS or bandwidth, and cannot show whether a real disk
      [overlaps writes](adr/0077-overlapping-writes.md). Where it does not, kvraft's writes can take longer than here.`,
    `All stores are driven through the Redis protocol. Valkey runs as a primary with two asynchronous replicas and
      \`appendfsync always\`. With \`WAITAOF\`, it waits until a second server has synced each write, as kvraft always does.
      [\`leaseReads\`](guarantees.md#lease-reads) is off unless a line names it.`,
    `The _ordinary load_ is 1,000 requests per second on 50 connections: 20% SETs and 80% GETs. Its latencies are in
      milliseconds, and CPU is the time of all three servers, in percent of one core.`,
    ...(cloud ? shortTurns(cloud) : []),
    ...(tail ? longTurn(tail) : []),
  ];
}
