import { readdirSync, readFileSync } from 'node:fs';

/**
 * Returns the given processes that are still running, and all their descendants. Without `/proc`, descendants
 * are not included.
 */
export function withDescendants(pids: Iterable<number>): Set<number> {
  const children = new Map<number, number[]>();
  const running = new Set<number>();
  for (const { pid, parent } of processes()) {
    running.add(pid);
    children.set(parent, [...(children.get(parent) ?? []), pid]);
  }
  if (running.size === 0) return new Set([...pids].filter((pid) => signal(pid, 0)));
  const found = new Set(pids);
  for (const pid of found) for (const child of children.get(pid) ?? []) found.add(child);
  return new Set([...found].filter((pid) => running.has(pid)));
}

/** Yields all processes on this machine except zombies. */
function* processes(): Generator<{ readonly pid: number; readonly parent: number }, undefined> {
  for (const name of read(() => readdirSync('/proc')) ?? []) {
    if (!/^\d+$/.test(name)) continue;
    // The name in parentheses can contain any character. The state and the parent ID follow it (see proc(5)).
    const stat = read(() => readFileSync(`/proc/${name}/stat`, 'latin1')) ?? '';
    const [state, parent] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (parent !== undefined && state !== 'Z') yield { pid: Number(name), parent: Number(parent) };
  }
  return undefined;
}

/** Returns null if the read fails, for example because the process has just exited. */
function read<T>(reading: () => T): T | null {
  try {
    return reading();
  } catch {
    return null;
  }
}

/** Sends a signal and returns whether that succeeded. Signal 0 only tests whether the process exists. */
export function signal(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, name);
  } catch {
    return false;
  }
}
