/** The generated sections of docs/performance.md and the README. A figure that the record lacks shows as a dash. */
import type { SystemName } from '../load/job.ts';
import { spreadOf, valueSpread } from '../report/results.ts';
import { grouped, markdown } from '../report/table.ts';
import { ratio, type Round } from '../rows/sample.ts';
import type { RunRecord } from './record.ts';

/** A line of a table. A row with several phases has a line for each. */
interface Workload {
  readonly label: string;
  readonly row: string;
  readonly phase?: string;
}

interface Comparison {
  readonly own: SystemName;
  readonly peer: SystemName;
  readonly peerLabel: string;
  readonly workloads: readonly Workload[];
}

const set: Workload = { label: 'SET with EX', row: 'redis-set' };
const get: Workload = { label: 'GET', row: 'redis-get' };
const added: Workload = { label: 'BullMQ jobs added', row: 'bullmq', phase: 'added' };
const processed: Workload = { label: 'BullMQ jobs processed', row: 'bullmq', phase: 'processed' };
const put: Workload = { label: 'Put, 50 connections', row: 'etcd-api-write-50' };
const range: Workload = { label: 'Range, 50 connections', row: 'etcd-api-read-50' };

const redis: Comparison = {
  ...{ own: 'kvraft-redis', peer: 'valkey', peerLabel: 'Valkey' },
  workloads: [
    ...[set, get],
    { label: 'HSET, 100,000 fields', row: 'redis-hset' },
    { label: 'ZADD, 100,000 elements', row: 'redis-zadd' },
    { label: 'LPUSH', row: 'redis-lpush' },
    ...[added, processed],
  ],
};

const etcd: Comparison = {
  ...{ own: 'kvraft-etcd', peer: 'etcd', peerLabel: 'etcd' },
  workloads: [
    { label: 'Put, 1 connection', row: 'etcd-api-write-1' },
    { label: 'Range, 1 connection', row: 'etcd-api-read-1' },
    ...[put, range],
    { label: 'Keys-only Range, 50,000 keys', row: 'etcd-api-keys-only' },
  ],
};

type Figure = 'perSecond' | 'leaderCpuUs' | 'followerCpuUs';

const keyOf = ({ phase }: Workload, figure: Figure): string =>
  phase === undefined ? figure : phase + figure.charAt(0).toUpperCase() + figure.slice(1);

const roundsOf = ({ rows }: RunRecord, id: string): readonly Round[] =>
  rows.find((row) => row.id === id)?.rounds ?? [];

const medianOf = (record: RunRecord, workload: Workload, system: SystemName, figure: Figure): number =>
  valueSpread(roundsOf(record, workload.row), system, keyOf(workload, figure))?.median ?? NaN;

/** Formats a figure with this many significant digits, and at most one decimal. */
function text(figure: number, digits = 3): string {
  if (!Number.isFinite(figure)) return '–';
  return grouped(Number(figure.toPrecision(digits)), figure < 10 ? 1 : 0);
}

/** Both rates, and the median of their ratios in each round. */
function rateCells(record: RunRecord, { own, peer }: Comparison, workload: Workload): string[] {
  const ratioOf = ratio(keyOf(workload, 'perSecond'), peer, own);
  const ratios = roundsOf(record, workload.row).flatMap((round) => ratioOf(round) ?? []);
  return [
    ...[own, peer].map((system) => text(medianOf(record, workload, system, 'perSecond'))),
    spreadOf(ratios)?.median.toFixed(2) ?? '–',
  ];
}

function comparisonTable(record: RunRecord, comparison: Comparison): string {
  const { own, peer, peerLabel, workloads } = comparison;
  const costs = (workload: Workload, system: SystemName): string =>
    (['leaderCpuUs', 'followerCpuUs'] as const)
      .map((figure) => text(medianOf(record, workload, system, figure)))
      .join('; ');
  return markdown([
    ['Workload', 'kvraft, per s', `${peerLabel}, per s`, 'Ratio', 'kvraft, CPU µs', `${peerLabel}, CPU µs`],
    ...workloads.map((workload) => [
      workload.label,
      ...rateCells(record, comparison, workload),
      ...[own, peer].map((system) => costs(workload, system)),
    ]),
  ]);
}

function coldReadsTable(record: RunRecord): string {
  const figure = (key: string): number =>
    valueSpread(roundsOf(record, 'cold-reads'), redis.own, key)?.median ?? NaN;
  const line = (label: string, phase: string): string[] => [
    label,
    text(figure(`${phase}PerSecond`)),
    `${text(figure(`${phase}LeaderCpuUs`))}; ${text(figure(`${phase}FollowerCpuUs`))}`,
    text(figure(`${phase}P99Ms`)),
  ];
  return markdown([
    ['Values of the 50 clients', 'GETs per s', 'CPU µs', "The other client's p99, ms"],
    line('In the page cache', 'warm'),
    line('On disk', 'cold'),
  ]);
}

/** An operation of several phases takes the sum of their times. */
function capacityTable(record: RunRecord): string {
  const line = (label: string, { own }: Comparison, ...phases: Workload[]): string[] => {
    const sum = (of: (phase: Workload) => number): number =>
      phases.reduce((total, phase) => total + of(phase), 0);
    return [
      label,
      text(1 / sum((phase) => 1 / medianOf(record, phase, own, 'perSecond')), 2),
      text(1e6 / sum((phase) => medianOf(record, phase, own, 'leaderCpuUs')), 2),
    ];
  };
  return markdown([
    ['Operations per second', 'Measured, all on one machine', 'Estimated, one core for the leader'],
    line('Redis writes (SET)', redis, set),
    line('Redis reads (GET)', redis, get),
    line('BullMQ jobs, added and processed', redis, added, processed),
    line('etcd writes (Put)', etcd, put),
    line('etcd reads (Range)', etcd, range),
  ]);
}

const versionIn = ({ versions }: RunRecord, name: string): string => versions[name]?.replace(/^v/, '') ?? '–';

function conditions(record: RunRecord): string {
  const { machine, settings } = record;
  const { rounds, seconds, warmUp, historyMib } = settings;
  const turns = rounds === 1 ? 'from one turn' : `the median of ${rounds} turns`;
  return `These figures are from one run of kvraft ${versionIn(record, 'kvraft')} on Node.js ${versionIn(record, 'node')},
    with ${historyMib === undefined ? 'default settings' : `a history of ${historyMib} MiB`}. All servers and the
    client share ${machine.cores} cores (${machine.processor}), ${machine.memoryGib} GiB of memory and a disk that
    syncs in ${machine.syncP50Ms.toFixed(2)} ms. Each figure is ${turns} of ${seconds} s for writes, or a third of that for
    reads, after ${warmUp} s of warm-up. The load average before the run was ${machine.loadAverage}.`;
}

const paragraphs = (...texts: string[]): string => texts.join('\n\n').replaceAll(/\n +/g, ' ');

export const resultsSection = (record: RunRecord): string =>
  paragraphs(
    conditions(record),
    `The [same client](../bench/README.md#redis-and-etcd-clients) drives both stores. The ratio is kvraft's rate divided by the other
      store's, so kvraft is slower where it is below 1. The CPU columns give the time per operation of the leader and,
      after the semicolon, of a follower.`,
    '### Redis clients',
    `Valkey ${versionIn(record, 'valkey')} runs as a primary with two asynchronous replicas and \`appendfsync always\`.
      Unlike kvraft, it does not wait for a second server. 50 requests are in flight.`,
    comparisonTable(record, redis),
    '### etcd clients',
    `etcd ${versionIn(record, 'etcd')} runs three servers. Reads are linearizable on both sides.`,
    comparisonTable(record, etcd),
    '### Reads from disk',
    '50 clients read values of 4 KiB, while another client reads one small, cached key.',
    coldReadsTable(record),
    '### What one cluster carries',
    `Each line is for three servers with that workload alone, and 50 requests in flight without pipelining. Workloads
      that run together share this capacity. The estimate is one second divided by the leader's CPU time per operation. It
      applies to servers on separate machines, if enough requests are in flight to cover the latency of the network and
      the disks. More servers do not increase the write rate.`,
    capacityTable(record),
  );

export const readmeSection = (record: RunRecord): string =>
  paragraphs(
    `Three servers and the client share ${record.machine.cores} cores, on Node.js ${versionIn(record, 'node')}. The same
      client (\`redis-benchmark\`, BullMQ or \`h2load\`) drives both stores. kvraft is slower where the ratio is below 1.`,
    markdown([
      ['Operations per second', 'kvraft', 'Other store', 'Ratio'],
      ...[redis, etcd].flatMap((comparison) =>
        comparison.workloads.map((workload) => {
          const [own = '', peer, quotient = ''] = rateCells(record, comparison, workload);
          return [workload.label, own, `${comparison.peerLabel}: ${peer}`, quotient];
        }),
      ),
    ]),
  );
