import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';

/* What the system lets this process use. */

/** Empty where the system has no such file, or does not show it. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}

/** How many files and sockets this process may have open: Node has raised that as far as the system lets it. */
export const openFilesMax = (): number =>
  Number(/^Max open files +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? Infinity);

/** The cores that a text of `cpu.max` allows a control group: microseconds, and in how many. */
export function coresOfQuota(cpuMax: string): number {
  const [quota, period] = cpuMax.split(' ').map(Number);
  return Math.ceil((quota ?? NaN) / (period ?? NaN)) || Infinity;
}

/** Older versions of Node.js do not heed the limit of a container. */
export const coresMax = (): number =>
  Math.min(availableParallelism(), coresOfQuota(textOf('/sys/fs/cgroup/cpu.max')));
