import { memoryUse } from '#test/support/process-usage.js';
import { DiskProbe } from '../systems/disk-probe.ts';
import { directoryBytes } from '../systems/directory-bytes.ts';
import { MachineProbe } from '../systems/machine-probe.ts';
import { calmMaxMs } from '../systems/time-span.ts';
import type { Row } from './row.ts';
import { value } from './sample.ts';
import { standard } from './standard.ts';

const MIB = 2 ** 20;
const ENDURANCE_RATE = 5_000;
const ENDURANCE_INTERVAL_MS = 1_000;
const OBSERVE_MS = 10_000;

/** Writes at a steady rate for a long time. */
export const enduranceRow: Row = {
  id: 'endurance',
  title: `${ENDURANCE_RATE} writes/s for a long time, open loop`,
  systems: ['kvraft'],
  keys: standard.keys,
  group: 'long',
  rounds: 1,
  metrics: [
    { key: 'minutes', label: 'minutes', digits: 1 },
    { key: 'perSecond', label: 'per second', digits: 0 },
    { key: 'firstP50Ms', label: 'p50 ms, first tenth', digits: 2 },
    { key: 'lastP50Ms', label: 'last tenth', digits: 2 },
    { key: 'p99Ms', label: 'p99 ms', digits: 2 },
    { key: 'maxMs', label: 'max ms', digits: 1 },
    { key: 'syncMaxMs', label: 'slowest disk probe sync, ms', digits: 1 },
    { key: 'stillMaxMs', label: 'longest machine stall, ms', digits: 1 },
    { key: 'calmMaxMs', label: 'slowest write while both were ≤ 20 ms', digits: 1 },
    { key: 'sendDelayMaxMs', label: 'send delay, ms', digits: 1 },
    { key: 'earlyMib', label: 'files MiB, second tenth', digits: 0 },
    { key: 'lateMib', label: 'last tenth', digits: 0 },
    { key: 'memoryMib', label: 'largest server, MiB', digits: 0 },
  ],
  goals: [
    { text: 'no pause over 100 ms', sense: '≤', bound: 100, of: value('maxMs') },
    {
      text: 'files bounded: last tenth ≤ 1.5 × second tenth',
      sense: '≤',
      bound: 1.5,
      of: ({ kvraft }) =>
        kvraft === undefined ? null : (kvraft.values['lateMib'] ?? 0) / (kvraft.values['earlyMib'] ?? 0),
    },
  ],
  async measure(system, effort) {
    const leader = await system.leader();
    const files: number[] = [];
    let memoryMib = 0;
    const disk = await DiskProbe.start(system.folder);
    const machine = new MachineProbe();
    const observer = setInterval(
      () => {
        files.push(directoryBytes(system.folder) / MIB);
        for (const pid of system.pids) memoryMib = Math.max(memoryMib, memoryUse(pid).totalMib);
      },
      Math.min(OBSERVE_MS, effort.enduranceMs / 20),
    );
    const result = await system
      .run({
        ...{ kind: 'open', work: 'write', connections: 50, depth: 64, keys: standard.keys },
        ...{ valueBytes: standard.valueBytes, ports: [system.ports[leader] ?? 0], pids: system.pids },
        ...{ warmUpMs: effort.warmUpMs, measureMs: effort.enduranceMs, rate: ENDURANCE_RATE },
        ...{ intervalMs: ENDURANCE_INTERVAL_MS, kill: null },
      })
      .finally(async () => {
        clearInterval(observer);
        await Promise.all([disk.stop(), machine.stop()]);
      });
    const { intervals, latency } = result;
    const tenth = <T>(list: readonly T[], which: number): readonly T[] =>
      list.slice(Math.floor((which * list.length) / 10), Math.ceil(((which + 1) * list.length) / 10));
    const mean = (list: readonly number[]): number =>
      list.reduce((sum, x) => sum + x, 0) / Math.max(1, list.length);
    return {
      values: {
        minutes: result.elapsedMs / 60_000,
        perSecond: result.repliesPerSecond,
        firstP50Ms: mean(tenth(intervals, 0).map(({ p50Ms }) => p50Ms)),
        lastP50Ms: mean(tenth(intervals, 9).map(({ p50Ms }) => p50Ms)),
        p99Ms: latency.p99Ms,
        maxMs: latency.maxMs,
        syncMaxMs: disk.maxMs,
        stillMaxMs: machine.maxMs,
        calmMaxMs: calmMaxMs(intervals, result.startMs, ENDURANCE_INTERVAL_MS, [
          ...disk.stalls,
          ...machine.stalls,
        ]),
        sendDelayMaxMs: result.sendDelay?.maxMs ?? 0,
        earlyMib: mean(tenth(files, 1)),
        lateMib: mean(tenth(files, 9)),
        memoryMib,
      },
      intervals,
    };
  },
};
