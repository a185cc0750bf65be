import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';

/* The resource limits that the operating system imposes on this process. */

/** Reads a system file. Returns an empty string if the file is missing or unreadable. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}

/** The open-file limit of this process. Node.js has already raised it to the hard limit. */
export const openFilesMax = (): number =>
  Number(/^Max open files +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? Infinity);

/** The number of cores that a cgroup's `cpu.max` allows. The file holds a quota and a period, both in microseconds. */
export function coresOfQuota(cpuMax: string): number {
  const [quota, period] = cpuMax.split(' ').map(Number);
  return Math.ceil((quota ?? NaN) / (period ?? NaN)) || Infinity;
}

/**
 * The cores available to this process. Reads the cgroup quota too, because older Node.js versions ignore
 * container limits.
 */
export const coresMax = (): number =>
  Math.min(availableParallelism(), coresOfQuota(textOf('/sys/fs/cgroup/cpu.max')));
