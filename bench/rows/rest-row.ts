import { setTimeout as sleep } from 'node:timers/promises';
import { cpuSecondsOf, memoryUse } from '#test/support/process-usage.js';
import { directoryBytes } from '../systems/directory-bytes.ts';
import type { Row } from './row.ts';
import { value } from './sample.ts';

/** Time for a server to release the memory that it used at startup. */
const SETTLED_AFTER_MS = 100_000;
const MEASURE_MS = 30_000;
const MIB = 2 ** 20;

/** Measures an empty cluster that receives no requests. */
export const restRow: Row = {
  id: 'rest',
  title: 'an empty, idle cluster',
  systems: ['kvraft', 'etcd'],
  keys: 0,
  group: 'long',
  rounds: 1,
  metrics: [
    { key: 'corePercent', label: 'all servers, % of a core', digits: 1 },
    { key: 'totalMib', label: 'largest server, resident MiB', digits: 0 },
    { key: 'ownMib', label: 'private', digits: 0 },
    { key: 'diskMib', label: 'disk per server, MiB', digits: 0 },
  ],
  goals: [
    { text: 'all servers ≤ 1 % of a core', sense: '≤', bound: 1, of: value('corePercent') },
    { text: 'a server ≤ 70 MiB of memory', sense: '≤', bound: 70, of: value('totalMib') },
    { text: 'a server ≤ 16 MiB of disk', sense: '≤', bound: 16, of: value('diskMib') },
  ],
  async measure({ pids, folder, sinceMs }) {
    await sleep(Math.max(0, sinceMs + SETTLED_AFTER_MS - performance.now()));
    const before = cpuSecondsOf(pids);
    await sleep(MEASURE_MS);
    const corePercent = (100 * (cpuSecondsOf(pids) - before)) / (MEASURE_MS / 1000);
    const [largest] = pids.map(memoryUse).sort((a, b) => b.totalMib - a.totalMib);
    return { values: { ...largest, corePercent, diskMib: directoryBytes(folder) / pids.length / MIB } };
  },
};
