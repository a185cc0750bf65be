import { portOf, type ServerEndpoints } from '../net/server-address.ts';
import { listenerName, parseListen, type ListenerConfig } from './config-listeners.ts';
import type { ServerConfig } from './config.ts';

/** The part of a server's configuration that the other servers know. */
export type NamedServer = Pick<ServerConfig, 'id' | 'hostname' | 'clientPort' | 'logPort' | 'listeners'>;

/** The endpoints of a configured server. */
export const endpointsOf = ({ hostname, logPort, listeners }: Omit<NamedServer, 'id'>): ServerEndpoints => ({
  host: hostname,
  logPort,
  clients: listeners.map((listener) => `${listenerName(listener)}:${listener.port}`),
});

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
export function configuredAt(own: ServerConfig, endpoints: ServerEndpoints): ServerConfig {
  const server = serverAt(own.id, endpoints);
  // A server that was bound to its own host is now bound to the new host.
  return { ...own, ...server, bind: own.bind === own.hostname ? endpoints.host : own.bind };
}
