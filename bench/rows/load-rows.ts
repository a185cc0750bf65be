import type { LoadResult, SystemName } from '../load/job.ts';
import type { System } from '../systems/system.ts';
import { fill } from './fill.ts';
import type { Effort, Row } from './row.ts';
import { ratio, value, type Goal, type Metric, type Sample } from './sample.ts';
import { standard } from './standard.ts';

/** A closed loop of one kind of request. */
export interface LoadShape {
  /** In a `mix`, each client uses two of the connections. */
  readonly work: 'write' | 'read' | 'mix';
  readonly connections: number;
  readonly depth: number;
  readonly keys?: number;
  readonly valueBytes?: number;
  /** Which servers receive the requests. */
  readonly through?: 'leader' | 'all';
}

export const loadMetrics: readonly Metric[] = [
  { key: 'perSecond', label: 'per second', digits: 0 },
  { key: 'p50Ms', label: 'p50 ms', digits: 2 },
  { key: 'p99Ms', label: 'p99 ms', digits: 2 },
  { key: 'p999Ms', label: 'p99.9 ms', digits: 2 },
  { key: 'maxMs', label: 'max ms', digits: 1 },
  { key: 'deviceBytes', label: 'device bytes/op/server', digits: 0 },
  { key: 'serverCpuUs', label: 'servers µs/op', digits: 1 },
  { key: 'leaderCpuUs', label: 'leader µs/op', digits: 1 },
  { key: 'mainThreadCpuUs', label: 'main thread', digits: 1 },
  { key: 'otherThreadCpuUs', label: 'busiest other thread', digits: 1 },
  { key: 'ceilingPerSecond', label: 'ceiling per second', digits: 0 },
  { key: 'generatorCpuUs', label: 'generator µs/op', digits: 1 },
  { key: 'coresBusy', label: 'cores busy', digits: 2 },
];

/** Reads and the floor cause no background work, so a shorter measurement is as accurate. */
const durationOf = ({ name }: System, { work }: LoadShape, { measureMs }: Effort): number =>
  work === 'read' || name === 'floor' ? measureMs / 3 : measureMs;

/** Runs the loop on one system. */
export async function measureLoad(system: System, shape: LoadShape, effort: Effort): Promise<Sample> {
  const { work, connections, depth, keys = standard.keys, valueBytes = standard.valueBytes, through } = shape;
  const leader = await system.leader();
  const result = await system.run({
    ...{ kind: 'closed', work, connections, depth, keys, valueBytes },
    ports: through === 'all' ? system.ports : [system.ports[leader] ?? 0],
    pids: system.pids,
    folder: system.folder,
    warmUpMs: effort.warmUpMs,
    measureMs: durationOf(system, shape, effort),
  });
  if (result.replies === 0) throw new Error('no reply arrived during the measurement');
  if (result.missing > 0)
    throw new Error(`${system.name} is missing ${result.missing} keys that were written`);
  const values = {
    ...loadValues(result, leader),
    ...(hasFixedThreads(system) && threadValues(result, leader)),
  };
  if (work !== 'write' || result.deviceBytes === null) return { values };
  const deviceBytes = result.deviceBytes / system.servers.length / Math.max(1, result.replies);
  return { values: { ...values, deviceBytes, amplification: deviceBytes / valueBytes } };
}

/** Go moves work between threads, so per-thread CPU time is meaningless for etcd. */
const hasFixedThreads = ({ name }: System): boolean => name !== 'etcd';

/** The leader's CPU time per request, by thread. Its busiest thread limits throughput on any number of cores. */
function threadValues({ threads, replies }: LoadResult, leader: number): Record<string, number> {
  const { mainSeconds = 0, otherSecondsMax = 0 } = threads[leader] ?? {};
  const busiestSeconds = Math.max(mainSeconds, otherSecondsMax);
  return {
    mainThreadCpuUs: (mainSeconds * 1e6) / Math.max(1, replies),
    otherThreadCpuUs: (otherSecondsMax * 1e6) / Math.max(1, replies),
    ...(busiestSeconds > 0 && { ceilingPerSecond: replies / busiestSeconds }),
  };
}

function loadValues(result: LoadResult, leader: number): Record<string, number> {
  const { cpuSeconds, generatorCpuSeconds, replies, latency, elapsedMs } = result;
  const servers = cpuSeconds.reduce((sum, seconds) => sum + seconds, 0);
  const perOpUs = (seconds: number): number => (seconds * 1e6) / Math.max(1, replies);
  return {
    perSecond: result.repliesPerSecond,
    p50Ms: latency.p50Ms,
    p90Ms: latency.p90Ms,
    p99Ms: latency.p99Ms,
    p999Ms: latency.p999Ms,
    maxMs: latency.maxMs,
    serverCpuUs: perOpUs(servers),
    leaderCpuUs: perOpUs(cpuSeconds[leader] ?? 0),
    generatorCpuUs: perOpUs(generatorCpuSeconds),
    coresBusy: (servers + generatorCpuSeconds) / (elapsedMs / 1000),
    ...Object.fromEntries(cpuSeconds.map((seconds, i) => [`server${i}CpuSeconds`, seconds])),
    generatorCpuSeconds,
  };
}

export function loadRow(
  id: string,
  title: string,
  systems: SystemName[],
  shape: LoadShape,
  goals: Goal[],
): Row {
  return {
    ...{ id, title, systems, goals, keys: standard.keys, metrics: loadMetrics, group: 'goals' as const },
    firstWarmUps: 5,
    measure: (system, effort) => measureLoad(system, shape, effort),
  };
}

export const atLeast = (bound: number, other: SystemName, kvraft: SystemName = 'kvraft'): Goal => ({
  ...{ text: `rate ≥ ${bound} × ${other}`, sense: '≥', bound },
  of: ratio('perSecond', other, kvraft),
});
const writers: SystemName[] = ['kvraft', 'floor', 'etcd'];
const readers: SystemName[] = ['kvraft', 'etcd', 'memcached'];
const writes = (connections: number, depth = 1): LoadShape => ({ work: 'write', connections, depth });
const reads = (connections: number, depth = 1): LoadShape => ({ work: 'read', connections, depth });

export const loadRows: readonly Row[] = [
  loadRow('write-1', 'write, 1 connection', writers, writes(1), [
    { text: 'p50 ≤ 1.3 × floor', sense: '≤', bound: 1.3, of: ratio('p50Ms', 'floor') },
    { text: 'p99 ≤ 2 × floor', sense: '≤', bound: 2, of: ratio('p99Ms', 'floor') },
  ]),
  loadRow(
    'write-50',
    'write, 50 connections',
    ['floor', 'etcd', 'kvraft', 'kvraft-redis', 'valkey'],
    writes(50),
    [atLeast(0.75, 'floor'), atLeast(5, 'etcd'), atLeast(2, 'valkey')],
  ),
  loadRow('write-50x16', 'write, 50 × 16 in flight', writers, writes(50, 16), [atLeast(0.4, 'floor')]),
  loadRow('write-1000', 'write, 1,000 connections', writers, writes(1_000), []),
  loadRow(
    'mix-50',
    'half reads and half writes, 50 clients',
    ['kvraft', 'etcd'],
    { work: 'mix', connections: 100, depth: 1 },
    [],
  ),
  loadRow('read-50', 'linearizable read, 50 connections', readers, reads(50), [atLeast(5, 'etcd')]),
  loadRow('read-1000', 'linearizable read, 1,000 connections', readers, reads(1_000), []),
  loadRow('read-50x16', 'linearizable read, 50 × 16 in flight', readers, reads(50, 16), []),
];

/** Larger values get fewer keys, so that all of these rows have the same amount of data. */
function sizeRow(kib: number, depth: number, systems: SystemName[], goals: Goal[] = []): Row {
  const shape = { ...writes(50, depth), keys: Math.floor(standard.keys / kib), valueBytes: kib * 1_024 };
  return {
    ...loadRow(`write-${kib}k`, `write of ${kib} KiB, 50 × ${depth} in flight`, systems, shape, goals),
    async measure(system, effort) {
      // A replaced value goes to the history, so it must have the full size too.
      if (system.storesKeys) await fill(system, shape.keys, shape.valueBytes);
      return measureLoad(system, shape, effort);
    },
  };
}

/** These rows leave large values behind, so they run after the other rows that share their systems. */
export const sizeRows: readonly Row[] = [
  sizeRow(1, 4, writers),
  sizeRow(4, 4, writers, [
    atLeast(0.45, 'floor'),
    atLeast(3, 'etcd'),
    { text: 'bytes to the device ≤ 2.5 × value', sense: '≤', bound: 2.5, of: value('amplification') },
  ]),
  // The load generator's gRPC client is limited to values that fit into one HTTP/2 frame.
  sizeRow(64, 1, ['kvraft', 'floor', 'valkey']),
];

/** Compares reads from all servers with reads from the leader only. */
export const followersRow: Row = {
  id: 'followers',
  title: 'linearizable read from all three servers, 50 connections',
  systems: ['kvraft', 'etcd'],
  keys: standard.keys,
  group: 'long',
  firstWarmUps: 5,
  metrics: [
    { key: 'perSecond', label: 'all, per second', digits: 0 },
    { key: 'leaderPerSecond', label: 'leader only', digits: 0 },
    { key: 'gain', label: 'gain', digits: 2 },
    { key: 'p99Ms', label: 'all, p99 ms', digits: 2 },
    { key: 'serverCpuUs', label: 'all, servers µs/op', digits: 1 },
    { key: 'coresBusy', label: 'cores busy', digits: 2 },
  ],
  goals: [
    {
      text: 'faster than the leader only, given enough cores',
      sense: '≥',
      bound: 1,
      of: (round) => round.kvraft?.values['gain'] ?? null,
    },
  ],
  async measure(system, effort) {
    const shape: LoadShape = { work: 'read', connections: 50, depth: 1 };
    const alone = await measureLoad(system, shape, effort);
    const all = await measureLoad(system, { ...shape, through: 'all' }, effort);
    const leaderPerSecond = alone.values['perSecond'] ?? 0;
    return {
      values: { ...all.values, leaderPerSecond, gain: (all.values['perSecond'] ?? 0) / leaderPerSecond },
    };
  },
};
