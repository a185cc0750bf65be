/** The section of docs/performance.md about the rows `cloud-*`. */
import type { SystemName } from '../load/job.ts';
import { markdown } from '../report/table.ts';
import { comparisonLine, ratioText, turnsText, valueText, type Comparison } from './figures.ts';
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
  `**The sync time is simulated:** the benchmark adds 2 ms to every sync of every store, and sets no limit on IOPS or
    bandwidth. On a real disk that does not [overlap writes](adr/0077-overlapping-writes.md), kvraft's writes can take
    longer. Each figure is ${turnsText(runs)}.`,
  markdown([
    ['Per second, 50 in flight', 'kvraft', 'Other store', 'Ratio'],
    ...cloudRates.map((rate) => comparisonLine(runs, rate)),
  ]),
  '### Latency at an ordinary load',
  `The load is 1,000 requests per second on 50 connections: 20% SETs and 80% GETs. Latencies are in milliseconds, and
    CPU is the time of all three servers, in percent of one core. [\`leaseReads\`](guarantees.md#lease-reads) is off
    unless a line names it.`,
  latencyTable(runs),
  `Valkey answers no GET while it syncs, which here is nearly half of the time, so its median GET varies widely.`,
];
