import type { ServerEndpoints } from '../../replication/net/server-address.ts';

const PORT_BASE = 1_000;

/** Returns the client address of a simulated server. */
export const simAddress = (serverId: number): { host: string; port: number } => ({
  host: 'simulated',
  port: PORT_BASE + serverId,
});

/** Returns the ID of the server at an address from `simAddress`. */
export const simServerAt = ({ port }: { readonly port: number }): number => port - PORT_BASE;

/** Returns the endpoints of a simulated server after the given number of moves. */
export const simEndpoints = (serverId: number, moves: number): ServerEndpoints => ({
  host: `machine-${serverId}-${moves}`,
  logPort: PORT_BASE,
  clients: [`kvraft:${PORT_BASE + serverId}`],
});
