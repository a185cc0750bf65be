import { cpuSecondsOf } from '#test/support/process-usage.js';
import { openCaller, type Caller } from '../load/callers.ts';
import { Histogram } from '../load/histogram.ts';
import type { Effort, Row } from './row.ts';
import { ratio, type Sample } from './sample.ts';
import { standard } from './standard.ts';

/** These rows measure one application that makes concurrent calls through a store's typed client. */

const CALLS = 50;
const KEYS = 1_000;

const value = new Uint8Array(standard.valueBytes).fill(0x78);
const keyAt = (call: number): string => `call.${call % KEYS}`;

type Work = 'put' | 'get';

async function call(caller: Caller, work: Work, number: number): Promise<void> {
  if (work === 'put') await caller.put(keyAt(number), value);
  else if ((await caller.get(keyAt(number)))?.length !== value.length)
    throw new Error(`${keyAt(number)} has the wrong value`);
}

/** Keeps `CALLS` calls in flight until `isOver` returns true, and returns their latencies. */
async function run(caller: Caller, work: Work, isOver: (calls: number) => boolean): Promise<Histogram> {
  const took = new Histogram();
  let calls = 0;
  const one = async (): Promise<void> => {
    while (!isOver(calls)) {
      const beganMs = performance.now();
      await call(caller, work, calls++);
      took.record(performance.now() - beganMs);
    }
  };
  await Promise.all(Array.from({ length: CALLS }, one));
  return took;
}

function until(ms: number): () => boolean {
  const endMs = performance.now() + ms;
  return () => performance.now() >= endMs;
}

const callRow = (work: Work, title: string): Row => ({
  id: `call-${work}`,
  title: `${title} with the typed client, ${CALLS} calls in flight`,
  systems: ['kvraft', 'nats'],
  keys: standard.keys,
  group: 'goals',
  firstWarmUps: 5,
  metrics: [
    { key: 'perSecond', label: 'per second', digits: 0 },
    { key: 'p50Ms', label: 'p50 ms', digits: 2 },
    { key: 'p99Ms', label: 'p99 ms', digits: 2 },
    { key: 'maxMs', label: 'max ms', digits: 1 },
    { key: 'serverCpuUs', label: 'servers µs/op', digits: 1 },
  ],
  goals: [{ text: 'rate ≥ 3 × nats', sense: '≥', bound: 3, of: ratio('perSecond', 'nats') }],
  async measure(system, { warmUpMs, measureMs }: Effort): Promise<Sample> {
    const caller = await openCaller(system);
    try {
      await run(caller, 'put', (calls) => calls >= KEYS);
      await run(caller, work, until(warmUpMs));
      const usedBefore = cpuSecondsOf(system.pids);
      const beganMs = performance.now();
      const took = await run(caller, work, until(measureMs));
      const perSecond = (took.count * 1_000) / (performance.now() - beganMs);
      const serverCpuUs = ((cpuSecondsOf(system.pids) - usedBefore) * 1e6) / took.count;
      const { p50Ms, p99Ms, maxMs } = took.summary();
      return { values: { perSecond, p50Ms, p99Ms, maxMs, serverCpuUs } };
    } finally {
      await caller.close();
    }
  },
});

export const callRows: readonly Row[] = [callRow('put', 'write'), callRow('get', 'read')];
