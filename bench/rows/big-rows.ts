import { memoryUse } from '#test/support/process-usage.js';
import { restartFollower } from './restart.ts';
import type { Row } from './row.ts';
import { ratio, value } from './sample.ts';
import { standard } from './standard.ts';

const KEYS = 1_000_000;

export const restartRow: Row = {
  id: 'restart',
  title: 'restart with 1 million keys, time to first response',
  systems: ['kvraft', 'etcd'],
  keys: KEYS,
  group: 'long',
  kills: true,
  metrics: [{ key: 'firstAnswerMs', label: 'first response, ms', digits: 0 }],
  goals: [
    { text: '≤ 1 s', sense: '≤', bound: 1_000, of: value('firstAnswerMs') },
    { text: '≤ 0.5 × etcd', sense: '≤', bound: 0.5, of: ratio('firstAnswerMs', 'etcd') },
  ],
  measure: async (system) => ({ values: { firstAnswerMs: await restartFollower(system, KEYS - 1) } }),
};

/** Time for checkpoints and garbage collection to release the memory that the load used. */
const SETTLED_AFTER_MS = 15_000;

/** Measures the largest of the three servers, after the keys are written and the system is idle. */
export const memoryRow: Row = {
  id: 'memory',
  title: `memory of a server with 1 million keys of ${standard.valueBytes} bytes`,
  systems: ['kvraft', 'etcd'],
  keys: KEYS,
  group: 'long',
  rounds: 1,
  metrics: [
    { key: 'totalMib', label: 'resident MiB', digits: 0 },
    { key: 'ownMib', label: 'private', digits: 0 },
    { key: 'fileMib', label: 'mapped files', digits: 0 },
    { key: 'smallestMib', label: 'smallest server', digits: 0 },
    { key: 'mostMib', label: 'peak', digits: 0 },
  ],
  goals: [{ text: '≤ 0.8 × etcd', sense: '≤', bound: 0.8, of: ratio('totalMib', 'etcd') }],
  async measure(system) {
    await new Promise((resolve) => setTimeout(resolve, SETTLED_AFTER_MS));
    const uses = system.pids.map(memoryUse).sort((a, b) => b.totalMib - a.totalMib);
    const [largest] = uses;
    if (largest === undefined) throw new Error('no server is running');
    const mostMib = Math.max(...uses.map((use) => use.mostMib));
    return { values: { ...largest, mostMib, smallestMib: uses.at(-1)?.totalMib ?? 0 } };
  },
};
