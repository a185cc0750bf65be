/** The section of docs/performance.md about saturated servers on the machine's own disk. */
import type { SystemName } from '../load/job.ts';
import { markdown } from '../report/table.ts';
import {
  comparisonCells,
  conditions,
  medianOf,
  roundsOf,
  text,
  turnsText,
  type Comparison,
} from './figures.ts';
import type { Run } from './record.ts';

const valkey = { own: 'kvraft-redis', peer: 'valkey', peerLabel: 'Valkey', key: 'perSecond' } as const;
const etcd = { own: 'kvraft-etcd', peer: 'etcd', peerLabel: 'etcd', key: 'perSecond' } as const;

const set: Comparison = { ...valkey, label: 'SET with EX', row: 'redis-set' };
const get: Comparison = { ...valkey, label: 'GET', row: 'redis-get' };
const added: Comparison = { ...valkey, label: 'BullMQ jobs added', row: 'bullmq', key: 'addedPerSecond' };
const processed: Comparison = { ...added, label: 'BullMQ jobs processed', key: 'processedPerSecond' };
const put: Comparison = { ...etcd, label: 'Put, 50 connections', row: 'etcd-api-write-50' };
const range: Comparison = { ...etcd, label: 'Range, 50 connections', row: 'etcd-api-read-50' };
/** Only the benchmark's own client sends WAITAOF to the system `valkey`. */
const waitingSet: Comparison = {
  ...valkey,
  label: 'SET',
  row: 'write-50',
  peerLabel: 'Valkey with `WAITAOF`',
};

const redisRates: readonly Comparison[] = [
  ...[set, get],
  { ...valkey, label: 'HSET, 100,000 fields', row: 'redis-hset' },
  { ...valkey, label: 'ZADD, 100,000 elements', row: 'redis-zadd' },
  { ...valkey, label: 'LPUSH', row: 'redis-lpush' },
  ...[added, processed],
];

const etcdRates: readonly Comparison[] = [
  { ...etcd, label: 'Put, 1 connection', row: 'etcd-api-write-1' },
  { ...etcd, label: 'Range, 1 connection', row: 'etcd-api-read-1' },
  ...[put, range],
  { ...etcd, label: 'Keys-only Range, 50,000 keys', row: 'etcd-api-keys-only' },
];

const hasWaitingSet = (run: Run): boolean => roundsOf(run, waitingSet.row).length > 0;

/** The README shows only one SET, because the two rows use different clients and cannot be compared. */
export const localRates = (run: Run): Comparison[] => [hasWaitingSet(run) ? waitingSet : set, get, put];

/** The CPU time that belongs to a rate: `leaderCpuUs` for `perSecond`, `addedLeaderCpuUs` for `addedPerSecond`. */
function cpuUs(run: Run, { row, key }: Comparison, system: SystemName, role: 'Leader' | 'Follower'): number {
  const prefix = key === 'perSecond' ? role.toLowerCase() : key.replace('PerSecond', role);
  return medianOf(run, { row, key: `${prefix}CpuUs` }, system);
}

const cpuText = (run: Run, rate: Comparison, system: SystemName): string =>
  `${text(cpuUs(run, rate, system, 'Leader'))}; ${text(cpuUs(run, rate, system, 'Follower'))}`;

const ratesTable = (run: Run, peer: string, rates: readonly Comparison[]): string =>
  markdown([
    ['Workload', 'kvraft, per s', `${peer}, per s`, 'Ratio', 'kvraft, CPU µs', `${peer}, CPU µs`],
    ...rates.map((rate) => [
      rate.label,
      ...comparisonCells(run, rate),
      ...[rate.own, rate.peer].map((system) => cpuText(run, rate, system)),
    ]),
  ]);

function waitingSetText(run: Run): string {
  const [own, peer, quotient] = comparisonCells(run, waitingSet);
  return `With \`WAITAOF 1 1 0\` after each SET, Valkey also waits until a replica has synced the write. It then handles
    ${peer} SETs per second from the benchmark's own client, and kvraft ${own}. The median ratio of their turns is ${quotient}.`;
}

function coldReadsTable(run: Run): string {
  const line = (label: string, phase: string): string[] => {
    const rate = { ...valkey, label, row: 'cold-reads', key: `${phase}PerSecond` };
    return [
      label,
      text(medianOf(run, rate, rate.own)),
      cpuText(run, rate, rate.own),
      text(medianOf(run, { ...rate, key: `${phase}P99Ms` }, rate.own)),
    ];
  };
  return markdown([
    ['Values of the 50 clients', 'GETs per s', 'CPU µs', "The other client's p99, ms"],
    line('In the page cache', 'warm'),
    line('On disk', 'cold'),
  ]);
}

/** The measured and the estimated rate of an operation. If it has several phases, it takes the sum of their times. */
function capacityCells(run: Run, ...phases: Comparison[]): [string, string] {
  const sum = (of: (phase: Comparison) => number): number =>
    phases.reduce((total, phase) => total + of(phase), 0);
  return [
    text(1 / sum((phase) => 1 / medianOf(run, phase, phase.own)), 2),
    text(1e6 / sum((phase) => cpuUs(run, phase, phase.own, 'Leader')), 2),
  ];
}

export const jobsPerSecondText = (run: Run): string => capacityCells(run, added, processed)[0];

const capacityTable = (run: Run): string =>
  markdown([
    ['Operations per second', 'Measured, all on one machine', 'Estimated, one core for the leader'],
    ['Redis writes (SET with EX)', ...capacityCells(run, set)],
    ['Redis reads (GET)', ...capacityCells(run, get)],
    ['BullMQ jobs, added and processed', ...capacityCells(run, added, processed)],
    ['etcd writes (Put)', ...capacityCells(run, put)],
    ['etcd reads (Range)', ...capacityCells(run, range)],
  ]);

export const localSection = (run: Run): string[] => [
  '## A local disk',
  conditions(run, 'Valkey', 'etcd'),
  `Each figure is ${turnsText(run)}. Reads get a third of that time. The CPU columns give the time per operation of
    the leader and, after the semicolon, of a follower.`,
  '### Redis clients',
  `\`redis-benchmark\` or BullMQ keeps 50 requests in flight. Valkey runs as a primary with two asynchronous replicas
    and \`appendfsync always\`. Unlike kvraft, it does not wait for a second server.`,
  ratesTable(run, 'Valkey', redisRates),
  ...(hasWaitingSet(run) ? [waitingSetText(run)] : []),
  '### etcd clients',
  `The client is \`h2load\`, and reads are linearizable on both sides. The last line is the mean of ten requests to a
    new cluster.`,
  ratesTable(run, 'etcd', etcdRates),
  '### Reads from disk',
  '50 clients read values of 4 KiB, while another client reads one small, cached key. Each line is one whole turn.',
  coldReadsTable(run),
  '### What one cluster carries',
  `Each line is for three servers with that workload alone, and 50 requests in flight without pipelining. Workloads
    that run together share this capacity. The estimate is one second divided by the leader's CPU time per operation. It
    applies to servers on separate machines, if enough requests are in flight to cover the latency of the network and
    the disks. More servers do not increase the write rate.`,
  capacityTable(run),
];
