/** Measures a load that another project's client generates, with the servers' CPU time per operation. */
import { execFile } from 'node:child_process';
import { cpuSeconds } from '#test/support/process-usage.js';
import type { System } from '../systems/system.ts';
import type { Metric } from './sample.ts';

/** The longest that a client may run beyond its turn. */
const OVERTIME_MS = 120_000;

/** The result of a client in which every request succeeded. */
export interface ClientRun {
  readonly operations: number;
  readonly perSecond: number;
}

/** A type and not an interface, so that it can be the values of a `Sample`. */
export type ServerCosts = {
  readonly leaderCpuUs: number;
  /** The mean of the followers. */
  readonly followerCpuUs: number;
};

export const clientMetrics: readonly Metric[] = [
  { key: 'perSecond', label: 'per second', digits: 0 },
  { key: 'leaderCpuUs', label: 'leader µs/op', digits: 1 },
  { key: 'followerCpuUs', label: 'follower µs/op', digits: 1 },
];

/** Divides the CPU seconds of each server by a number of operations. */
export function costsOf(seconds: readonly number[], leader: number, operations: number): ServerCosts {
  const costs = seconds.map((used) => (used * 1e6) / operations);
  const followers = costs.toSpliced(leader, 1);
  return {
    leaderCpuUs: costs[leader] ?? 0,
    followerCpuUs: followers.reduce((sum, cost) => sum + cost / followers.length, 0),
  };
}

/** Starts to count the servers' CPU time. The returned function divides the time so far by a number of operations. */
export function countCpu(
  { pids }: Pick<System, 'pids'>,
  leader: number,
): (operations: number) => ServerCosts {
  const before = pids.map(cpuSeconds);
  return (operations) =>
    costsOf(
      pids.map((pid, id) => cpuSeconds(pid) - (before[id] ?? 0)),
      leader,
      operations,
    );
}

/** Runs a client against the leader's port. Throws if the leader changes, because the times would be mixed. */
export async function measureClient(
  system: System,
  client: (port: number) => Promise<ClientRun>,
): Promise<ServerCosts & { readonly perSecond: number }> {
  const leader = await system.leader();
  const costsSoFar = countCpu(system, leader);
  const { operations, perSecond } = await client(system.ports[leader] ?? 0);
  const costs = costsSoFar(operations);
  if ((await system.leader()) !== leader) throw new Error('the leader changed during the measurement');
  return { perSecond, ...costs };
}

export const leaderPort = async (system: System): Promise<number> => system.ports[await system.leader()] ?? 0;

/** Runs a program that should take `expectedMs`, and returns its output. Rejects unless it exits with code 0. */
export function runProgram(file: string, args: readonly string[], expectedMs: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { timeout: Math.ceil(expectedMs) + OVERTIME_MS, maxBuffer: 2 ** 26 };
    execFile(file, args, options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout + stderr);
      else reject(new Error(`the client ended with ${error.signal ?? error.code}: ${stderr.slice(-500)}`));
    });
  });
}
