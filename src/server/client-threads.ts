import { KvraftError } from '../base/errors.ts';
import type { PortSharing } from '../listeners/threads/shared-ports.ts';
import { isLoopback } from '../net/server-address.ts';
import { coresMax, openFilesMax } from './process-limits.ts';

/** So many threads for clients keep the serving thread busy, whatever clients speak. */
const USUAL_MAX = 4;
/** With fewer, the threads of a server would only take turns. */
const CORES_MIN = 3;
/** With fewer, the files that threads need would be missed by clients. */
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
 * How many threads for clients the servers at these hosts have, unless it is said. They get half of the cores that fall to a server:
 * the others are for the serving thread, the store and the collector of garbage. Other systems than Linux are for development.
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

/** Throws `INVALID_CONFIG` where so many threads cannot hold the sockets of clients. */
export function checkClientThreads(count: number, sharing: PortSharing): void {
  if (count <= 1 || sharing !== 'none') return;
  const message = `clientThreads: ${count} threads cannot listen at one port on this system; there can be 1`;
  throw new KvraftError('INVALID_CONFIG', message);
}
