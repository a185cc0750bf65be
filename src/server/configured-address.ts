import { portOf, type ServerEndpoints } from '../net/server-address.ts';
import { listenerName, parseListen, type ListenerConfig } from './config-listeners.ts';
import type { ServerConfig } from './config.ts';

/** A server as all others know it. */
export type NamedServer = Pick<ServerConfig, 'id' | 'hostname' | 'clientPort' | 'logPort' | 'listeners'>;

/** Where a server of the configuration is. */
export const placeOf = ({ hostname, logPort, listeners }: Omit<NamedServer, 'id'>): ServerEndpoints => ({
  host: hostname,
  logPort,
  clients: listeners.map((listener) => `${listenerName(listener)}:${listener.port}`),
});

/** A newer server may speak at its ports what this one has never heard of. */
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

/** What a server listens at that is to run at another place than its entry in the configuration says. */
export function configuredAt(own: ServerConfig, place: ServerEndpoints): ServerConfig {
  const server = serverAt(own.id, place);
  // Where it listens at its host alone, that is the new one.
  return { ...own, ...server, bind: own.bind === own.hostname ? place.host : own.bind };
}
