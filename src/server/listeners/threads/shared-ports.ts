import { KvraftError } from '../../../common/errors.ts';

/**
 * How several threads listen on one port. With `reuse`, each has its own socket and the kernel distributes
 * connections. With `copy`, they accept on the same socket (port-copies.ts). With `none`, sharing is not
 * possible.
 */
export type PortSharing = 'reuse' | 'copy' | 'none';

/** Operating systems that distribute connections among the sockets that share a port. */
const dealing: ReadonlySet<string> = new Set(['linux', 'freebsd', 'sunos', 'aix']);

/** `listen` has `reusePort` since Node.js 22.12 and 23.1. On Windows, sockets have no descriptors. */
export function portSharing(node = process.versions.node, system: string = process.platform): PortSharing {
  if (system === 'win32') return 'none';
  const [major = 0, minor = 0] = node.split('.').map(Number);
  const isNew = major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
  return isNew && dealing.has(system) ? 'reuse' : 'copy';
}

/** Throws `INVALID_CONFIG` if this system cannot share a port among `count` client threads. */
export function checkClientThreads(count: number, sharing: PortSharing): void {
  if (count <= 1 || sharing !== 'none') return;
  const message = `clientThreads: ${count} threads cannot share a port on this system; the maximum is 1`;
  throw new KvraftError('INVALID_CONFIG', message);
}
