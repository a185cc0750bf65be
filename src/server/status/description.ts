import type { MonitorConfig } from '../config/monitors.ts';
import type { ClusterConfig, ServerConfig } from '../config/config.ts';
import type { ServerStatus } from './status.ts';

/** The members of a cluster, with the details that administrative commands need. */
export interface Members extends Pick<ClusterConfig, 'engine'> {
  readonly servers: readonly Pick<ServerConfig, 'id' | 'hostname' | 'logPort'>[];
  readonly monitors: readonly Pick<MonitorConfig, 'id' | 'hostname' | 'port'>[];
}

/**
 * A server's description of itself and its cluster, served at client ports for a command line without a configuration.
 */
export interface ServerDescription {
  readonly status: ServerStatus;
  /** The members as known to this server. */
  readonly members: Members;
  /** Set at a Redis port. A command may be unable to reach the addresses that the other servers announce. */
  readonly isRedisPort?: true;
}

/** `servers` is the server's current list of members, which can differ from the configuration. */
export const membersOf = (
  { engine, monitors }: Pick<ClusterConfig, 'engine' | 'monitors'>,
  servers: Members['servers'],
): Members => ({
  engine,
  servers: servers.map(({ id, hostname, logPort }) => ({ id, hostname, logPort })),
  monitors: monitors.map(({ id, hostname, port }) => ({ id, hostname, port })),
});
