/** The section of docs/performance.md about a saturated cluster on the machine's own disk. */
import { markdown } from '../report/table.ts';
import { value, type Round } from '../rows/sample.ts';
import { comparisonTable, figureText, numberText, turnsText, type Comparison } from './figures.ts';
import type { Runs } from './record.ts';

const valkey = { own: 'kvraft-redis', peer: 'valkey', peerLabel: 'Valkey', key: 'perSecond' } as const;
const etcd = { own: 'kvraft-etcd', peer: 'etcd', peerLabel: 'etcd', key: 'perSecond' } as const;

const set: Comparison = { ...valkey, label: 'SET with EX', row: 'redis-set' };
const get: Comparison = { ...valkey, label: 'GET', row: 'redis-get' };
const added: Comparison = { ...valkey, label: 'BullMQ jobs added', row: 'bullmq', key: 'addedPerSecond' };
const processed: Comparison = { ...added, label: 'BullMQ jobs processed', key: 'processedPerSecond' };
const put: Comparison = { ...etcd, label: 'Put', row: 'etcd-api-write-50' };
const range: Comparison = { ...etcd, label: 'Range', row: 'etcd-api-read-50' };

/** The lines of the README. */
export const localSummary: readonly Comparison[] = [set, { ...put, label: 'etcd Put' }];

/** The rate of an operation that takes the sum of the times in these values. `secondsOf` converts a value. */
function rateText(
  runs: Runs,
  { row, own }: Comparison,
  keys: readonly string[],
  secondsOf: (figure: number) => number,
): string {
  const rateOf = (round: Round): number | null => {
    const seconds = keys.reduce((sum, key) => sum + secondsOf(value(key, own)(round) ?? NaN), 0);
    return seconds > 0 ? 1 / seconds : null;
  };
  return figureText(runs, row, rateOf, { format: (figure) => numberText(figure, 2) });
}

export const jobsPerSecondText = (runs: Runs): string =>
  rateText(runs, added, [added.key, processed.key], (perSecond) => 1 / perSecond);

function capacityTable(runs: Runs): string {
  const estimate = (rate: Comparison, keys = ['leaderCpuUs']): string =>
    rateText(runs, rate, keys, (us) => us / 1e6);
  return markdown([
    ['Operations per second', 'Estimate'],
    ['Redis writes (SET with EX)', estimate(set)],
    ['Redis reads (GET)', estimate(get)],
    ['BullMQ jobs, added and processed', estimate(added, ['addedLeaderCpuUs', 'processedLeaderCpuUs'])],
    ['etcd writes (Put)', estimate(put)],
    ['etcd reads (Range)', estimate(range)],
  ]);
}

export const localSection = (runs: Runs): string[] => [
  '## Three servers on a local disk',
  `Each figure is ${turnsText(runs)}. Reads get a third of that time. 50 requests are in flight, without pipelining.`,
  '### Redis clients',
  'The client is `redis-benchmark` or BullMQ.',
  comparisonTable(runs, 'Operations per second', [set, get, added, processed]),
  '### etcd clients',
  'The client is `h2load`, and reads are linearizable on both sides.',
  comparisonTable(runs, 'Operations per second', [put, range]),
  '### What one cluster carries',
  `These estimates are for servers on separate machines: one second divided by the leader's CPU time per operation.
    They apply if enough requests are in flight to cover the latency of the network and the disks.
    Workloads that run together share this capacity, and more servers do not increase the write rate.`,
  capacityTable(runs),
];
