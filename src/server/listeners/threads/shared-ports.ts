import { KvraftError } from '../../../common/errors.ts';

/**
 * How several threads listen on one port. With `reuse`, each has its own socket and the kernel distributes
 * connections. With `copy`, they accept on the same socket (port-copies.ts). With `none`, sharing is not
 * possible.
 */
export type PortSharing = 'reuse' | 'copy' | 'none';

/** Operating systems that distribute connections among the sockets that share a port. */
const dealing: ReadonlySet<string> = new Set(['linux', 'freebsd', 'sunos', 'aix']);

/** On Windows, sockets have no descriptors. */
export function portSharing(system: string = process.platform): PortSharing {
  if (system === 'win32') return 'none';
  return dealing.has(system) ? 'reuse' : 'copy';
}

/** Throws `INVALID_CONFIG` if this system cannot share a port among `count` client threads. */
export function checkClientThreads(count: number, sharing: PortSharing): void {
  if (count <= 1 || sharing !== 'none') return;
  const message = `clientThreads: ${count} threads cannot share a port on this system; the maximum is 1`;
  throw new KvraftError('INVALID_CONFIG', message);
}
