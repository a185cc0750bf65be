import { KvraftError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { ServerEndpoints } from '../net/server-address.ts';
import { addListeners, isRedirectTarget, listenerName, type ListenerConfig } from './config-listeners.ts';
import type { ClusterConfig, ServerConfig } from './config.ts';
import { configuredAt } from './configured-address.ts';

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
