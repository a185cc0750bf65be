/** The processor time and memory that a process uses, from Linux's /proc. */
import { readdirSync, readFileSync } from 'node:fs';

/** The unit of times in /proc/<pid>/stat: 1/100 s on every Linux that Node runs on (USER_HZ). */
const TICKS_PER_SECOND = 100;
const MIB = 2 ** 20;
const KIB = 1024;
const SAMPLE_MS = 250;

/** CPU seconds used by all threads of a process; 0 if it has exited. */
export const cpuSeconds = (pid: number): number => secondsIn(`/proc/${pid}/stat`);

export const processorMsOf = (pid: number): number => Math.round(1000 * cpuSeconds(pid));

/** CPU seconds used by several processes combined. */
export const cpuSecondsOf = (pids: readonly number[]): number =>
  pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);

/** CPU seconds by thread ID. The main thread, which runs the JavaScript in Node.js, has the process ID. */
export function threadSeconds(pid: number): ReadonlyMap<number, number> {
  try {
    const ids = readdirSync(`/proc/${pid}/task`).map(Number);
    return new Map(ids.map((id) => [id, secondsIn(`/proc/${pid}/task/${id}/stat`)]));
  } catch {
    return new Map();
  }
}

function secondsIn(file: string): number {
  try {
    return parseCpuSeconds(readFileSync(file, 'latin1'));
  } catch {
    return 0;
  }
}

/** Parses /proc/<pid>/stat. The process name in parentheses can itself contain spaces and parentheses. */
export function parseCpuSeconds(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

/** A process's resident memory in MiB, split into private memory and mapped files. */
export interface MemoryUse {
  readonly totalMib: number;
  readonly ownMib: number;
  readonly fileMib: number;
  /** Peak resident memory. */
  readonly mostMib: number;
}

export const memoryUse = (pid: number): MemoryUse => parseMemoryUse(statusOf(pid));

const statusOf = (pid: number): string => readFileSync(`/proc/${pid}/status`, 'latin1');

const bytesIn = (status: string, name: string): number =>
  KIB * Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1]);

/** The resident memory that no file backs, which the kernel cannot reclaim. NaN while the process exits. */
export const anonymousBytesOf = (pid: number): number => bytesIn(statusOf(pid), 'RssAnon');

/** Runs an action, and returns the highest private memory of any of the processes meanwhile, in MiB. */
export async function withPeakMemory<T>(
  pids: () => readonly number[],
  action: () => Promise<T>,
): Promise<{ readonly result: T; readonly peakOwnMib: number }> {
  let peakOwnMib = 0;
  const sample = (): void => {
    for (const pid of pids()) {
      try {
        peakOwnMib = Math.max(peakOwnMib, memoryUse(pid).ownMib);
      } catch {
        // The process has just exited.
      }
    }
  };
  const timer = setInterval(sample, SAMPLE_MS);
  const result = await action().finally(() => clearInterval(timer));
  sample();
  return { result, peakOwnMib };
}

export function parseMemoryUse(status: string): MemoryUse {
  const mib = (name: string): number => {
    const bytes = bytesIn(status, name);
    if (Number.isNaN(bytes)) throw new Error(`no ${name} in the status of a process`);
    return bytes / MIB;
  };
  return { totalMib: mib('VmRSS'), ownMib: mib('RssAnon'), fileMib: mib('RssFile'), mostMib: mib('VmHWM') };
}
