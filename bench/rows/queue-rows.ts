/** These rows run BullMQ: one program adds jobs to a queue, and then processes all of them. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { withPeakMemory } from '#test/support/process-usage.js';
import { PLATFORMS } from '../systems/kvraft.ts';
import type { System } from '../systems/system.ts';
import { countCpu, type ServerCosts } from './outside-client.ts';
import type { Row } from './row.ts';
import { ratio, value, type Goal, type Metric } from './sample.ts';
import { standard } from './standard.ts';

/** The number of concurrent `add` calls, and the concurrency of the worker. */
const CONCURRENCY = 50;
const STALL_MS = 60_000;
const JOB_BYTES = 200;
const BACKLOG_JOB_BYTES = 1_024;

/** The part of BullMQ that these rows use. It is optional, so its own types may be missing. */
interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => Closable & {
    add(name: string, data: string, options: object): Promise<unknown>;
  };
  readonly Worker: new (name: string, process: () => Promise<void>, options: object) => Closable;
}

interface Closable extends NodeJS.EventEmitter {
  close(force?: boolean): Promise<void>;
}

const whySkipped = (): string | false =>
  existsSync(join(PLATFORMS, 'node_modules', 'bullmq'))
    ? false
    : 'needs BullMQ: run npm ci --prefix test/third-party/platforms';

/** The start time of a phase, followed by the completion time of each job. */
type Times = number[];

interface Phases {
  readonly added: Times;
  readonly processed: Times;
  readonly costs: Readonly<Record<'added' | 'processed', ServerCosts>>;
}

/** Adds jobs until `isEnough` returns true, and then processes them. */
async function addAndDrain(
  system: System,
  jobBytes: number,
  isEnough: (jobs: number, elapsedMs: number) => boolean,
): Promise<Phases> {
  const { Queue, Worker } = createRequire(join(PLATFORMS, 'package.json'))('bullmq') as BullMq;
  const leader = await system.leader();
  const connection = { host: '127.0.0.1', port: system.ports[leader] };
  const queue = new Queue('bench', { connection });
  let worker: Closable | undefined;
  let fail = (_error: Error): void => undefined;
  const failed = new Promise<never>((_, reject) => (fail = reject));
  const stall = setTimeout(() => fail(new Error('the queue has stalled')), STALL_MS);
  const note = (times: Times): number => {
    stall.refresh();
    return times.push(performance.now());
  };
  try {
    queue.on('error', fail);
    const addingCosts = countCpu(system, leader);
    const startMs = performance.now();
    const added = [startMs];
    let jobs = 0;
    const produce = async (): Promise<void> => {
      while (!isEnough(jobs, performance.now() - startMs)) {
        jobs++;
        // Job data is JSON, so base64 is as close to incompressible as it gets.
        await queue.add('job', randomBytes(0.75 * jobBytes).toString('base64'), { removeOnComplete: true });
        note(added);
      }
    };
    await Promise.race([failed, Promise.all(Array.from({ length: CONCURRENCY }, produce))]);
    const costsOfAdded = addingCosts(jobs);
    const processingCosts = countCpu(system, leader);
    const processed = [performance.now()];
    const drained = new Promise<void>((resolve) => {
      worker = new Worker('bench', () => Promise.resolve(), { connection, concurrency: CONCURRENCY });
      worker.on('failed', (_job: unknown, error: Error) => fail(error));
      worker.on('error', fail).on('completed', () => note(processed) === added.length && resolve());
    });
    await Promise.race([failed, drained]);
    return { added, processed, costs: { added: costsOfAdded, processed: processingCosts(jobs) } };
  } finally {
    clearTimeout(stall);
    await Promise.all([worker?.close(true), queue.close()]);
  }
}

const rateOf = (times: Times, from = 0, to = times.length - 1): number =>
  ((to - from) * 1_000) / ((times[to] ?? 0) - (times[from] ?? 0));

const TENTHS = Array.from({ length: 10 }, (_, tenth) => tenth);

/** The rate of each tenth of the jobs. */
function ratesOf(times: Times): number[] {
  const boundary = (tenth: number): number => Math.floor((tenth * (times.length - 1)) / TENTHS.length);
  return TENTHS.map((tenth) => rateOf(times, boundary(tenth), boundary(tenth + 1)));
}

const rateMetrics: readonly Metric[] = [
  { key: 'processedPerSecond', label: 'processed per second', digits: 0 },
  { key: 'addedPerSecond', label: 'added per second', digits: 0, isCompared: true },
];

const shareOfValkey = (phase: string, bound: number): Goal => ({
  ...{ text: `jobs ${phase} ≥ ${bound} × valkey`, sense: '≥', bound },
  of: ratio(`${phase}PerSecond`, 'valkey', 'kvraft-redis'),
});

const costMetrics = (phase: string): Metric[] => [
  { key: `${phase}LeaderCpuUs`, label: `${phase}: leader µs/job`, digits: 0 },
  { key: `${phase}FollowerCpuUs`, label: 'follower', digits: 0 },
];

const phaseValues = (phase: 'added' | 'processed', phases: Phases): Record<string, number> => ({
  [`${phase}PerSecond`]: rateOf(phases[phase]),
  [`${phase}LeaderCpuUs`]: phases.costs[phase].leaderCpuUs,
  [`${phase}FollowerCpuUs`]: phases.costs[phase].followerCpuUs,
});

export const queueRow: Row = {
  id: 'bullmq',
  title: `BullMQ, jobs of ${JOB_BYTES} bytes, ${CONCURRENCY} at a time`,
  ...{ systems: ['kvraft-redis', 'valkey'], keys: standard.keys, group: 'goals', whySkipped },
  metrics: [...rateMetrics, ...costMetrics('processed'), ...costMetrics('added')],
  goals: [shareOfValkey('added', 0.6), shareOfValkey('processed', 0.5)],
  firstWarmUps: 40,
  async measure(system, { warmUpMs, measureMs }) {
    // Processing a job takes about twice as long as adding it.
    const run = (ms: number): Promise<Phases> =>
      addAndDrain(system, JOB_BYTES, (jobs, elapsedMs) => jobs > 0 && elapsedMs >= ms / 3);
    await run(warmUpMs);
    const phases = await run(measureMs);
    return { values: { ...phaseValues('added', phases), ...phaseValues('processed', phases) } };
  },
};

const tenthMetrics = (phase: string): Metric[] =>
  TENTHS.map((tenth) => ({
    key: `${phase}${tenth}`,
    label: tenth === 0 ? `${phase}, tenth 1` : `${tenth + 1}`,
    digits: 0,
  }));

const tenthValues = (phase: string, times: Times): Record<string, number> =>
  Object.fromEntries(ratesOf(times).map((rate, tenth) => [`${phase}${tenth}`, rate]));

export const backlogRow: Row = {
  id: 'backlog',
  title: 'BullMQ, a backlog of 1 KiB jobs',
  ...{ systems: ['kvraft-redis', 'valkey-alone'], keys: 0, group: 'long', rounds: 1, whySkipped },
  ownSystems: () => ({}),
  metrics: [
    ...rateMetrics,
    { key: 'jobs', label: 'jobs', digits: 0 },
    { key: 'peakOwnMib', label: 'peak private MiB', digits: 0 },
    ...tenthMetrics('added'),
    ...tenthMetrics('processed'),
  ],
  goals: [
    { text: 'private memory ≤ 1,024 MiB', sense: '≤', bound: 1_024, of: value('peakOwnMib', 'kvraft-redis') },
  ],
  async measure(system, { backlogJobs }) {
    await system.start();
    const { result, peakOwnMib } = await withPeakMemory(
      () => system.pids,
      () => addAndDrain(system, BACKLOG_JOB_BYTES, (jobs) => jobs >= backlogJobs),
    );
    const { added, processed } = result;
    return {
      values: {
        ...{
          addedPerSecond: rateOf(added),
          processedPerSecond: rateOf(processed),
          jobs: backlogJobs,
          peakOwnMib,
        },
        ...tenthValues('added', added),
        ...tenthValues('processed', processed),
      },
    };
  },
};
