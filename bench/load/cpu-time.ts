import { readdirSync, readFileSync } from 'node:fs';

/** The unit of times in /proc/<pid>/stat: 1/100 s on every Linux that Node runs on (USER_HZ). */
const TICKS_PER_SECOND = 100;

/** CPU seconds used by all threads of a process; 0 if it has exited. */
export const cpuSeconds = (pid: number): number => secondsIn(`/proc/${pid}/stat`);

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
