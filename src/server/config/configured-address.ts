import { KvraftError } from '../../common/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { portOf, type ServerEndpoints } from '../../replication/net/server-address.ts';
import {
  listenerName,
  parseListen,
  addListeners,
  isRedirectTarget,
  type ListenerConfig,
} from './listeners.ts';
import type { ServerConfig, ClusterConfig } from './config.ts';

/** The part of a server's configuration that the other servers know. */
export type NamedServer = Pick<ServerConfig, 'id' | 'hostname' | 'clientPort' | 'logPort' | 'listeners'>;

/** The endpoints of a configured server. */
export const endpointsOf = ({ hostname, logPort, listeners }: Omit<NamedServer, 'id'>): ServerEndpoints => ({
  host: hostname,
  logPort,
  clients: listeners.map((listener) => `${listenerName(listener)}:${listener.port}`),
});

/** Whether this is the address that a `redis-server` announces. Its other ports are reachable only on its own machine. */
export const hasOnlyRedisPort = ({ listeners }: Pick<NamedServer, 'listeners'>): boolean =>
  listeners[0]?.protocol === 'redis';

/** Converts endpoints to a server entry. Tolerates unknown protocols, which a newer server may offer. */
export function serverAt(id: number, { host, logPort, clients }: ServerEndpoints): NamedServer {
  const [first = '', ...others] = clients;
  const clientPort = portOf(first);
  const further = others.map(parseListen).filter((listener) => typeof listener !== 'string');
  return {
    id,
    hostname: host,
    clientPort,
    logPort,
    listeners: [clientListener(first, clientPort), ...further],
  };
}

function clientListener(name: string, port: number): ListenerConfig {
  const listener = parseListen(name);
  return typeof listener === 'string' ? { protocol: 'text', dialect: 'kvraft', port } : listener;
}

/** The configuration of a server that must run at other endpoints than those in its entry. */
function configuredAt(own: ServerConfig, endpoints: ServerEndpoints): ServerConfig {
  const server = serverAt(own.id, endpoints);
  // A server that was bound to its own host is now bound to the new host.
  return { ...own, ...server, bind: own.bind === own.hostname ? endpoints.host : own.bind };
}

interface OwnSetup {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly logger: Logger;
  readonly listen?: readonly ListenerConfig[];
}

/** This server's entry in the configuration, with the listeners of the command line added. */
export function ownConfig({ config, serverId, logger, listen = [] }: OwnSetup): ServerConfig {
  const configured = config.servers.find(({ id }) => id === serverId);
  if (configured === undefined) {
    const ids = config.servers.map(({ id }) => id).join(', ');
    throw new KvraftError(
      'INVALID_CONFIG',
      `the configuration has no server ${serverId}; its servers are ${ids}`,
    );
  }
  const own = { ...configured, listeners: addListeners(configured, listen) };
  for (const listener of listen.filter(isRedirectTarget)) {
    const name = listenerName(listener);
    const message = `the other servers redirect clients to port ${configured.clientPort}, because ${name}:${listener.port} is not in the configuration`;
    logger.warn({ port: listener.port }, message);
  }
  return own;
}

/**
 * This server's entry, adjusted to the endpoints that the cluster has recorded, with the listeners of the
 * command line added.
 */
export function ownAt(
  endpoints: ServerEndpoints,
  configured: ServerConfig,
  { listen = [] }: OwnSetup,
): ServerConfig {
  const own = configuredAt(configured, endpoints);
  return { ...own, listeners: addListeners(own, listen) };
}
