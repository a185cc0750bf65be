/** These rows simulate a cloud's network disks, and drive all systems through the Redis protocol. */
import { cannotSlowDisks } from '#test/support/slow-disk.js';
import type { LatencySummary } from '../load/histogram.ts';
import type { LoadResult, SystemName } from '../load/job.ts';
import { DiskProbe } from '../systems/disk-probe.ts';
import { MachineProbe } from '../systems/machine-probe.ts';
import type { Conditions, System } from '../systems/system.ts';
import { calmMaxMs } from '../systems/time-span.ts';
import { atLeast, loadRow } from './load-rows.ts';
import { queueRow } from './queue-rows.ts';
import type { Row } from './row.ts';
import { ratio, value, type Goal, type Metric } from './sample.ts';
import { standard } from './standard.ts';

const ONE_ZONE: Conditions = { syncMs: 2, roundTripMs: 0 };
const THREE_ZONES: Conditions = { ...ONE_ZONE, roundTripMs: 1 };

const ORDINARY = '1,000 requests/s, 20% writes';
const RATE = 1_000;
const WRITE_SHARE = 0.2;
const INTERVAL_MS = 1_000;
const PAUSE_MS_MAX = 20;
/** The generator's timer is up to this late, which is several times the latency of a GET. */
const GRACE_MS = 2;

const systems: SystemName[] = ['kvraft-redis', 'kvraft-leases', 'valkey-async', 'valkey', 'kvrocks'];

/** An ordinary load: a fixed rate far below saturation, in which each request is a write by chance. */
async function runOrdinary(system: System, warmUpMs: number, measureMs: number): Promise<LoadResult> {
  const leader = await system.leader();
  const result = await system.run({
    ...{ kind: 'open', work: 'mix', rate: RATE, writeShare: WRITE_SHARE, graceMs: GRACE_MS },
    ...{ connections: 50, depth: 64, ...standard, ports: [system.ports[leader] ?? 0], pids: system.pids },
    ...{ warmUpMs, measureMs, intervalMs: INTERVAL_MS, kill: null },
  });
  if (result.writeLatency.count === 0 || result.readLatency.count === 0)
    throw new Error('no write or no read completed during the measurement');
  if (result.missing > 0) throw new Error(`${result.missing} keys that were written are missing`);
  if ((await system.leader()) !== leader) throw new Error('the leader changed during the measurement');
  return result;
}

const latencyMetrics = (command: string): Metric[] => [
  { key: `${command}P50Ms`, label: `${command.toUpperCase()} p50 ms`, digits: 2, isCompared: true },
  { key: `${command}P99Ms`, label: 'p99', digits: 2 },
  { key: `${command}P999Ms`, label: 'p99.9', digits: 2 },
  { key: `${command}MaxMs`, label: 'max', digits: 1 },
];

const latencyValues = (command: string, latency: LatencySummary): Record<string, number> => ({
  [`${command}P50Ms`]: latency.p50Ms,
  [`${command}P99Ms`]: latency.p99Ms,
  [`${command}P999Ms`]: latency.p999Ms,
  [`${command}MaxMs`]: latency.maxMs,
});

const ordinaryMetrics: readonly Metric[] = [
  ...latencyMetrics('set'),
  ...latencyMetrics('get'),
  { key: 'cpuPercent', label: 'all servers, % of a core', digits: 1, isCompared: true },
  { key: 'perSecond', label: 'per second', digits: 0 },
  { key: 'sendDelayMaxMs', label: 'max send delay ms', digits: 1 },
];

const ordinaryValues = (result: LoadResult): Record<string, number> => ({
  ...latencyValues('set', result.writeLatency),
  ...latencyValues('get', result.readLatency),
  cpuPercent:
    (100 * result.cpuSeconds.reduce((sum, seconds) => sum + seconds, 0)) / (result.elapsedMs / 1_000),
  perSecond: result.repliesPerSecond,
  sendDelayMaxMs: result.sendDelay?.maxMs ?? 0,
});

const atMost = (what: string, key: string, bound: number, kvraft: SystemName): Goal => ({
  ...{ text: `${what} of ${kvraft} ≤ ${bound} × valkey-async`, sense: '≤', bound },
  of: ratio(key, 'valkey-async', kvraft),
});

const noPause = (kvraft: SystemName): Goal => ({
  ...{ text: `no pause of ${kvraft} over ${PAUSE_MS_MAX} ms`, sense: '≤', bound: PAUSE_MS_MAX },
  of: value('calmMaxMs', kvraft),
});

const ordinaryRow = (id: string, title: string, goals: Goal[]): Row => ({
  ...{ id, title: `${ORDINARY}${title}`, systems, goals },
  ...{ keys: standard.keys, group: 'long', metrics: ordinaryMetrics, firstWarmUps: 20 },
  measure: async (system, { warmUpMs, measureMs }) => ({
    values: ordinaryValues(await runOrdinary(system, warmUpMs, measureMs)),
  }),
});

/** One long turn, which includes checkpoints and scrubs. Probes detect stalls of the machine itself. */
const tailRow: Row = {
  ...ordinaryRow('cloud-tail', ', one long turn', [noPause('kvraft-redis'), noPause('kvraft-leases')]),
  rounds: 1,
  metrics: [...ordinaryMetrics, { key: 'calmMaxMs', label: 'max outside machine stalls', digits: 1 }],
  async measure(system, { warmUpMs, tailMs }) {
    const disk = await DiskProbe.start(system.folder);
    const machine = new MachineProbe();
    const result = await runOrdinary(system, warmUpMs, tailMs).finally(() =>
      Promise.all([disk.stop(), machine.stop()]),
    );
    const { intervals, startMs } = result;
    const calm = calmMaxMs(intervals, startMs, INTERVAL_MS, [...disk.stalls, ...machine.stalls]);
    // If the machine stalled in every interval, there is no figure, and the goal does not count as met.
    return { values: { ...ordinaryValues(result), ...(calm > 0 && { calmMaxMs: calm }) }, intervals };
  },
};

const simulated = (conditions: Conditions, row: Row): Row => ({
  ...row,
  ...{ conditions, group: 'long', comparesVariants: true },
  title: `${conditions.syncMs} ms syncs: ${row.title}`,
  whySkipped: () => cannotSlowDisks() || (row.whySkipped?.() ?? false),
});

export const cloudRows: readonly Row[] = [
  ...[
    loadRow('cloud-set', 'SET, 50 connections', systems, { work: 'write', connections: 50, depth: 1 }, [
      atLeast(0.9, 'valkey-async', 'kvraft-redis'),
      atLeast(1.8, 'valkey', 'kvraft-redis'),
    ]),
    ordinaryRow('cloud-ordinary', '', [
      atMost('SET p50', 'setP50Ms', 1.25, 'kvraft-redis'),
      atMost('GET p50', 'getP50Ms', 1, 'kvraft-leases'),
      atMost('CPU time', 'cpuPercent', 4.5, 'kvraft-redis'),
      atMost('CPU time', 'cpuPercent', 4.5, 'kvraft-leases'),
    ]),
    tailRow,
    {
      ...queueRow,
      id: 'cloud-bullmq',
      // BullMQ does not send WAITAOF, and refuses Kvrocks, which reports the version of Redis 4.
      systems: ['kvraft-redis', 'kvraft-leases', 'valkey-async'],
      goals: [
        {
          ...{ text: 'jobs processed ≥ 0.33 × valkey-async', sense: '≥', bound: 0.33 },
          of: ratio('processedPerSecond', 'valkey-async', 'kvraft-redis'),
        },
      ],
    } satisfies Row,
  ].map((row) => simulated(ONE_ZONE, row)),
  simulated(THREE_ZONES, ordinaryRow('cloud-zones', `, ${THREE_ZONES.roundTripMs} ms between servers`, [])),
];
