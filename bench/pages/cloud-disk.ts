/** The section of docs/performance.md about the rows `cloud-*`. */
import type { SystemName } from '../load/job.ts';
import { markdown } from '../report/table.ts';
import { comparisonLine, conditions, ratioText, turnsText, valueText, type Comparison } from './figures.ts';
import type { Runs } from './record.ts';

const labels = {
  'kvraft-redis': 'kvraft',
  'kvraft-leases': 'kvraft with `leaseReads`',
  'valkey-async': 'Valkey',
  valkey: 'Valkey with `WAITAOF`',
} satisfies { [name in SystemName]?: string };

type Store = keyof typeof labels;

const versus = (peer: Store) => ({ own: 'kvraft-redis', peer, peerLabel: labels[peer] }) as const;
const valkey = versus('valkey-async');
const set = { label: 'SET', row: 'cloud-set', key: 'perSecond' };

export const cloudRates: readonly Comparison[] = [
  { ...set, ...valkey },
  { ...set, ...versus('valkey') },
];

export const ordinaryCpu: Comparison = {
  ...valkey,
  ...{ label: 'CPU of all servers, % of a core', row: 'cloud-ordinary', key: 'cpuPercent' },
};

const columns = [
  { label: 'SET p50', key: 'setP50Ms', hasRatio: true },
  { label: 'p99', key: 'setP99Ms', hasRatio: false },
  { label: 'GET p50', key: 'getP50Ms', hasRatio: true },
  { label: 'p99', key: 'getP99Ms', hasRatio: false },
  { label: 'CPU', key: 'cpuPercent', hasRatio: true },
].map((column) => ({ ...column, row: 'cloud-ordinary' }));

/** A line for each store, and then kvraft's ratios to Valkey. */
function latencyTable(runs: Runs): string {
  const figures = (store: Store): string[] => columns.map((column) => valueText(runs, column, store));
  const ratios = (store: Store): string[] =>
    columns.map((column) => (column.hasRatio ? ratioText(runs, column, store, valkey.peer) : ''));
  return markdown([
    ['Store', ...columns.map(({ label }) => label)],
    ...(Object.keys(labels) as Store[]).map((store) => [labels[store], ...figures(store)]),
    ['Ratio to Valkey', ...ratios('kvraft-redis')],
    ['The same with `leaseReads`', ...ratios('kvraft-leases')],
  ]);
}

export const cloudSection = (runs: Runs): string[] => [
  '## Three servers on a cloud disk',
  `**The sync time is simulated:** the benchmark adds 2 ms to every sync of every store, as a network disk does. The
    delay sets no limit on IOPS or bandwidth, and cannot show whether a real disk
    [overlaps writes](adr/0077-overlapping-writes.md). Where it does not, kvraft's writes can take longer than here.`,
  `All stores are driven through the Redis protocol. Valkey runs as a primary with two asynchronous replicas and
    \`appendfsync always\`. With \`WAITAOF\`, it waits until a second server has synced each write, as kvraft always does.
    [\`leaseReads\`](guarantees.md#lease-reads) is off unless a line names it.`,
  `${conditions(runs, 'Valkey')} Each figure is ${turnsText(runs)}.`,
  '### Throughput',
  markdown([
    ['Per second, 50 in flight', 'kvraft', 'Other store', 'Ratio'],
    ...cloudRates.map((rate) => comparisonLine(runs, rate)),
  ]),
  '### Latency at an ordinary load',
  `The load is 1,000 requests per second on 50 connections: 20% SETs and 80% GETs. Latencies are in milliseconds, and
    CPU is the time of all three servers, in percent of one core.`,
  latencyTable(runs),
  `Valkey answers no GET while it syncs, which at this load is nearly half of the time. Its median GET therefore varies
    widely between turns, and so do the ratios to it.`,
];
