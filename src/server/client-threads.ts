import { KvraftError } from '../base/errors.ts';
import type { PortSharing } from './listeners/threads/shared-ports.ts';
import { isLoopback } from '../replication/net/server-address.ts';
import { coresMax, openFilesMax } from './process-limits.ts';

/** This many client threads saturate the serving thread with any protocol. */
const USUAL_MAX = 4;
/** With fewer cores, the threads of a server would only compete for them. */
const CORES_MIN = 3;
/** With a lower open-file limit, client threads would take descriptors that connections need. */
const FILES_MIN = 1_024;

interface Machine {
  readonly system: string;
  readonly cores: number;
  readonly filesMax: number;
}

const thisMachine = (): Machine => ({
  system: process.platform,
  cores: coresMax(),
  filesMax: openFilesMax(),
});

/**
 * The default number of client threads for servers on these hosts: half of each server's share of the cores.
 * The rest is left for the serving thread, the store and the garbage collector. Systems other than Linux are
 * only for development and get none.
 */
export function usualClientThreads(
  hostnames: readonly string[],
  { system, cores, filesMax } = thisMachine(),
): number {
  const hosts = hostnames.map((name) => (name === '' || isLoopback(name) ? '' : name));
  const together = Math.max(...hosts.map((host) => hosts.filter((other) => other === host).length));
  const own = Math.floor(cores / together);
  if (system !== 'linux' || own < CORES_MIN || filesMax < FILES_MIN) return 0;
  return Math.min(USUAL_MAX, Math.floor(own / 2));
}

/** Throws `INVALID_CONFIG` if this system cannot share a port among `count` client threads. */
export function checkClientThreads(count: number, sharing: PortSharing): void {
  if (count <= 1 || sharing !== 'none') return;
  const message = `clientThreads: ${count} threads cannot share a port on this system; the maximum is 1`;
  throw new KvraftError('INVALID_CONFIG', message);
}
