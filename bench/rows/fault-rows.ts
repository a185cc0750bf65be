/** Measures how soon a cluster serves again while a fault lasts, through the two servers that did not lead when it began. */
import { setTimeout as sleep } from 'node:timers/promises';
import { cannotSlowDisks } from '#test/support/slow-disk.js';
import { SteadyWriter, type Write } from '../load/steady-writer.ts';
import {
  cannotDropPackets,
  expiredCertificate,
  killedLeader,
  lostLargePackets,
  slowDisks,
  throttledLeader,
  type Fault,
} from '../systems/faults.ts';
import type { ServerProcess } from '../systems/server-process.ts';
import { until, type System } from '../systems/system.ts';
import type { Row } from './row.ts';
import { value, type Goal, type Sample } from './sample.ts';

const ENGINES = ['kvraft-etcd', 'kvraft-backup'] as const;
const WARM_UP_WRITES = 25;
const POLL_MS = 100;
/** How long a system is watched after it has recovered, or has missed the goal. */
const WATCH_MS = 2_000;
/** Service is normal once this many consecutive writes are this fast. */
const NORMAL = { writes: 25, latencyMs: 50 };
const HANDOVER_GOAL_MS = 10_000;

/** Finds the write that shows a recovery, among those since the fault began in `term`. */
type Recovery = (writes: readonly Write[], term: number) => Write | undefined;

const latencyOf = ({ sentMs, acknowledgedMs }: Write): number => acknowledgedMs - sentMs;
const isAcknowledged = ({ acknowledgedMs }: Write): boolean => acknowledgedMs < Infinity;

const anyService: Recovery = (writes) =>
  writes.filter(isAcknowledged).toSorted((a, b) => a.acknowledgedMs - b.acknowledgedMs)[0];

const normalService: Recovery = (writes) => {
  let fast = 0;
  for (const [at, write] of writes.entries()) {
    fast = latencyOf(write) <= NORMAL.latencyMs ? fast + 1 : 0;
    if (fast === NORMAL.writes) return writes[at + 1 - fast];
  }
  return undefined;
};

const newLeader: Recovery = (writes, term) =>
  anyService(
    writes.filter((write) => write.term > term),
    term,
  );

interface Scenario extends Pick<Row, 'id' | 'title' | 'whySkipped'>, Partial<Pick<Row, 'systems'>> {
  readonly fault: Fault;
  readonly recovery: Recovery;
  readonly goalMs: number;
  readonly syncMs?: number;
}

function slowDiskScenarios(syncMs: number): Scenario[] {
  const common = { syncMs, recovery: anyService, goalMs: 2_000 + 10 * syncMs, whySkipped: cannotSlowDisks };
  const title = `all syncs take ${syncMs} ms`;
  return [
    { id: `fault-sync-${syncMs}`, title, fault: slowDisks(syncMs), ...common },
    {
      id: `fault-sync-${syncMs}-kill`,
      title: `${title}, leader killed`,
      fault: slowDisks(syncMs, killedLeader),
      ...common,
    },
  ];
}

const scenarios: readonly Scenario[] = [
  { id: 'fault-kill', title: 'leader killed', fault: killedLeader, recovery: anyService, goalMs: 300 },
  ...[300, 1_000, 3_000].flatMap(slowDiskScenarios),
  {
    id: 'fault-leader-throttled',
    title: 'leader paused 80% of the time',
    fault: throttledLeader,
    recovery: normalService,
    goalMs: HANDOVER_GOAL_MS,
  },
  {
    id: 'fault-leader-packets',
    title: "leader's large packets lost",
    fault: lostLargePackets,
    recovery: normalService,
    goalMs: HANDOVER_GOAL_MS,
    whySkipped: cannotDropPackets,
  },
  {
    id: 'fault-leader-certificate',
    title: "leader's certificate expired",
    fault: expiredCertificate,
    // This fault affects the clients that must connect to the leader, and etcd has none.
    recovery: newLeader,
    systems: ENGINES,
    goalMs: HANDOVER_GOAL_MS,
  },
];

export const faultRows: readonly Row[] = scenarios.map((scenario) => {
  const { id, title, goalMs, systems = [...ENGINES, 'etcd'], whySkipped = () => false } = scenario;
  return {
    ...{ id, title, systems, whySkipped },
    keys: 0,
    group: 'long',
    ownSystems: () => ({}),
    metrics: [
      { key: 'recoveryMs', label: 'to recovery, ms', digits: 0 },
      { key: 'p50Ms', label: 'latest writes, p50 ms', digits: 0 },
      { key: 'failed', label: 'failed writes', digits: 0 },
      { key: 'laterTerms', label: 'terms after recovery', digits: 0 },
    ],
    goals: ENGINES.flatMap((name): Goal[] => [
      { text: `${name}: ≤ ${goalMs} ms`, sense: '≤', bound: goalMs, of: value('recoveryMs', name) },
      { text: `${name}: the term stays`, sense: '≤', bound: 0, of: value('laterTerms', name) },
    ]),
    measure: (system) => measure(system, scenario),
  };
});

async function measure(system: System, { fault, recovery, goalMs, syncMs = 0 }: Scenario): Promise<Sample> {
  const inject = await fault(system);
  await system.start();
  const leader = await system.leader();
  using writer = new SteadyWriter(system.ports.filter((_, id) => id !== leader));
  const { term } = await until(
    'the writes have begun',
    async () => writer.sentSince(0).filter(isAcknowledged)[WARM_UP_WRITES] ?? null,
  );
  if ((await system.leader()) !== leader) throw new Error('the leader changed before the fault began');
  using _ = (await inject(system.servers[leader] as ServerProcess)) ?? null;
  const faultMs = performance.now();
  let recovered: Write | undefined;
  while (recovered === undefined && performance.now() < faultMs + goalMs + WATCH_MS) {
    await sleep(POLL_MS);
    recovered = recovery(writer.sentSince(faultMs), term);
  }
  if (recovered !== undefined) await sleep(WATCH_MS + 2 * syncMs);
  return summarize(writer.sentSince(faultMs), faultMs, recovered);
}

function summarize(writes: readonly Write[], faultMs: number, recovered: Write | undefined): Sample {
  const latest = writes.filter(isAcknowledged).slice(-NORMAL.writes).map(latencyOf);
  return {
    values: {
      recoveryMs: (recovered?.acknowledgedMs ?? Infinity) - faultMs,
      p50Ms: latest.toSorted((a, b) => a - b)[latest.length >> 1] ?? Infinity,
      failed: writes.filter(({ hasFailed }) => hasFailed).length,
      ...(recovered && { laterTerms: Math.max(...writes.map(({ term }) => term)) - recovered.term }),
    },
  };
}
