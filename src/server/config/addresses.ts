import type { Address, ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { ClusterConfig, ServerConfig } from './config.ts';
import type { MonitorConfig } from './monitors.ts';

/** The peer address (LogPort) of a server, used by the other servers and the command line. */
export const serverAddress = (
  { hostname, logPort }: Pick<ServerConfig, 'hostname' | 'logPort'>,
  { tls, secret, replicationTls, network }: ClusterKeys,
): Address => ({
  host: hostname,
  port: logPort,
  // A server that announces its Redis port has its own LogPort on localhost.
  tls: hostname === 'localhost' ? tls : (replicationTls ?? tls),
  secret,
  ...(network && { network }),
});

/** The address of a monitor, used by servers, other monitors and the command line. */
export const monitorAddress = (
  { hostname, port }: Pick<MonitorConfig, 'hostname' | 'port'>,
  { tls, secret, network }: ClusterKeys,
): Address => ({
  host: hostname,
  port,
  tls,
  secret,
  ...(network && { network }),
});

/** The peer addresses of all configured servers except this one. */
export const otherServers = ({
  config,
  serverId,
  ...keys
}: ClusterKeys & {
  readonly config: ClusterConfig;
  readonly serverId: number;
}): Address[] =>
  config.servers.filter(({ id }) => id !== serverId).map((server) => serverAddress(server, keys));
