/** Keeps processes from competing for the same cores. Requires Linux, and `taskset` from util-linux. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

function allowedCores(): number[] {
  const list = /^Cpus_allowed_list:\s*(\S+)/m.exec(readFileSync('/proc/self/status', 'utf8'))![1]!;
  return list.split(',').flatMap((range) => {
    const ends = range.split('-').map(Number);
    return Array.from({ length: ends.at(-1)! - ends[0]! + 1 }, (_, offset) => ends[0]! + offset);
  });
}

function pin(pid: number, cores: readonly number[]): void {
  execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', cores.join(), String(pid)]);
}

/** Gives half of the cores to `ownerPid`, and the rest to `otherPids` and this process. The result unpins this process. */
export function reserveCores(ownerPid: number, otherPids: readonly number[]): () => void {
  const cores = allowedCores();
  assert(cores.length >= 2, 'this test needs at least two cores');
  const reservedCount = Math.floor(cores.length / 2);
  pin(ownerPid, cores.slice(0, reservedCount));
  for (const pid of [...otherPids, process.pid]) pin(pid, cores.slice(reservedCount));
  return () => pin(process.pid, cores);
}
