import type { ServerEndpoints } from '../../net/server-address.ts';

const PORT_BASE = 1_000;

/** Where clients find a simulated server. */
export const simAddress = (serverId: number): { host: string; port: number } => ({
  host: 'simulated',
  port: PORT_BASE + serverId,
});

/** The id of the server at an address that `simAddress` gave. */
export const simServerAt = ({ port }: { readonly port: number }): number => port - PORT_BASE;

/** Where the others find a simulated server that has moved so often. */
export const simPlace = (serverId: number, moves: number): ServerEndpoints => ({
  host: `machine-${serverId}-${moves}`,
  logPort: PORT_BASE,
  clients: [`kvraft:${PORT_BASE + serverId}`],
});
