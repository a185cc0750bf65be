import { readFileSync } from 'node:fs';

const MIB = 2 ** 20;
const KIB = 1024;
const SAMPLE_MS = 250;

/** A process's resident memory in MiB, split into private memory and mapped files. */
export interface MemoryUse {
  readonly totalMib: number;
  readonly ownMib: number;
  readonly fileMib: number;
  /** Peak resident memory. */
  readonly mostMib: number;
}

export const memoryUse = (pid: number): MemoryUse =>
  parseMemoryUse(readFileSync(`/proc/${pid}/status`, 'latin1'));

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
    const kib = new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1];
    if (kib === undefined) throw new Error(`no ${name} in the status of a process`);
    return (Number(kib) * KIB) / MIB;
  };
  return { totalMib: mib('VmRSS'), ownMib: mib('RssAnon'), fileMib: mib('RssFile'), mostMib: mib('VmHWM') };
}
