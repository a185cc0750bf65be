import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { KvraftError } from '../base/errors.ts';
import type { PortSharing } from '../listeners/threads/shared-ports.ts';
import { isLoopback } from '../net/server-place.ts';

/** So many threads for clients keep the serving thread busy, whatever clients speak. */
const USUAL_MAX = 4;
/** With fewer, the threads of a server would only take turns. */
const CORES_MIN = 3;

/** What servers run on. */
interface Machine {
  readonly system: string;
  readonly cores: number;
}

/** The cores that a text of `cpu.max` allows a control group: microseconds, and in how many. */
export function coresOfQuota(cpuMax: string): number {
  const [quota, period] = cpuMax.split(' ').map(Number);
  return Math.ceil((quota ?? NaN) / (period ?? NaN)) || Infinity;
}

/** Older versions of Node.js do not heed the limit of a container. */
function thisMachine(): Machine {
  const cores = availableParallelism();
  try {
    const allowed = coresOfQuota(readFileSync('/sys/fs/cgroup/cpu.max', 'latin1'));
    return { system: process.platform, cores: Math.min(cores, allowed) };
  } catch {
    return { system: process.platform, cores };
  }
}

/**
 * How many threads for clients the servers at these hosts have, unless it is said. They get half of the cores that fall to a server:
 * the others are for the serving thread, the store and the collector of garbage. Other systems than Linux are for development.
 */
export function usualClientThreads(hostnames: readonly string[], { system, cores } = thisMachine()): number {
  const hosts = hostnames.map((name) => (name === '' || isLoopback(name) ? '' : name));
  const together = Math.max(...hosts.map((host) => hosts.filter((other) => other === host).length));
  const own = Math.floor(cores / together);
  return system !== 'linux' || own < CORES_MIN ? 0 : Math.min(USUAL_MAX, Math.floor(own / 2));
}

/** Throws `INVALID_CONFIG` where so many threads cannot hold the sockets of clients. */
export function checkClientThreads(count: number, sharing: PortSharing): void {
  if (count <= 1 || sharing !== 'none') return;
  const message = `clientThreads: ${count} threads cannot listen at one port on this system; there can be 1`;
  throw new KvraftError('INVALID_CONFIG', message);
}
