/**
 * How several threads listen at one port. `reuse`: each has a socket of its own there, and the system deals out the connections.
 * `copy`: they accept at the same socket (port-copies.ts). `none`: they cannot.
 */
export type PortSharing = 'reuse' | 'copy' | 'none';

/** Systems that deal out the connections to a port among those who listen there together. */
const dealing: ReadonlySet<string> = new Set(['linux', 'freebsd', 'sunos', 'aix']);

/** `listen` has `reusePort` since Node.js 22.12 and 23.1. On Windows, sockets have no descriptors. */
export function portSharing(node = process.versions.node, system: string = process.platform): PortSharing {
  if (system === 'win32') return 'none';
  const [major = 0, minor = 0] = node.split('.').map(Number);
  const isNew = major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
  return isNew && dealing.has(system) ? 'reuse' : 'copy';
}
