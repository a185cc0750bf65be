import { assert } from '../../base/assert.ts';
import { KvraftError } from '../../common/errors.ts';
import type { RpcServerAddress } from '../../api/rpc/rpc-handshake.ts';
import {
  redirectsByAddress,
  textDialectNames,
  textDialects,
  type TextDialectName,
} from '../protocols/text/wire/text-dialects.ts';
import type { ConfigFields } from './fields.ts';

/** The client protocols that a server supports. */
export type Protocol = 'text' | 'rpc' | 'memcached' | 'http' | 'etcd' | 'redis' | 'sentinel';

/** One port that a server opens for clients. */
export type ListenerConfig =
  | { readonly protocol: 'text'; readonly dialect: TextDialectName; readonly port: number }
  | { readonly protocol: Exclude<Protocol, 'text'>; readonly port: number };

/** The settings in a server's entry that each define one port, in display order. */
export const portFields = {
  RpcPort: 'rpc',
  MemcachedPort: 'memcached',
  HttpPort: 'http',
  EtcdPort: 'etcd',
  RedisPort: 'redis',
  SentinelPort: 'sentinel',
} as const satisfies Record<string, Protocol>;

const LISTENERS_MAX = 16;
export const PORT_MAX = 65_535;

/** The name of a listener in `listen`: the dialect for the text protocol, otherwise the protocol. */
export const listenerName = (listener: ListenerConfig): string =>
  listener.protocol === 'text' ? listener.dialect : listener.protocol;

/** Whether other servers redirect clients to this listener's port, provided that they know the port. */
export const isRedirectTarget = (listener: ListenerConfig): boolean =>
  listener.protocol === 'text' && redirectsByAddress(textDialects[listener.dialect]);

/** The names that `listen` accepts. */
const listenerNames: readonly string[] = [...textDialectNames, ...Object.values(portFields)];

/**
 * Reads the listeners of a server's entry, each with the name of the setting that defines it. The first is
 * the ClientPort, in the server's own dialect.
 */
export function parseListeners(
  fields: ConfigFields,
  clientPort: number,
  dialect: TextDialectName,
): { readonly location: string; readonly listener: ListenerConfig }[] {
  const listeners: { location: string; listener: ListenerConfig }[] = [
    { location: 'ClientPort', listener: { protocol: 'text', dialect, port: clientPort } },
  ];
  for (const [location, protocol] of Object.entries(portFields)) {
    const port = fields.integer(location, 1, PORT_MAX);
    if (port !== undefined) listeners.push({ location, listener: { protocol, port } });
  }
  for (const [at, text] of (fields.words('listen', LISTENERS_MAX) ?? []).entries()) {
    const listener = parseListen(text);
    if (typeof listener === 'string') throw fields.fault(`listen[${at}]`, listener);
    listeners.push({ location: `listen[${at}]`, listener });
  }
  return listeners;
}

/** Parses `<name>:<port>`. Returns an error message if the text is invalid. */
export function parseListen(text: string): ListenerConfig | string {
  const [, name = '', digits = ''] = /^([^:]*):(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  if (digits === '') return `expected <name>:<port>, such as redirect:8100, got ${JSON.stringify(text)}`;
  if (port < 1 || port > PORT_MAX) return `the port must be between 1 and ${PORT_MAX}, got ${port}`;
  if (isDialect(name)) return { protocol: 'text', dialect: name, port };
  const protocol = Object.values(portFields).find((protocol) => protocol === name);
  if (protocol === undefined)
    return `expected one of ${listenerNames.join(', ')}, got ${JSON.stringify(name)}`;
  return { protocol, port };
}

/** Appends the listeners from the command line. Throws if one of them uses a port that the server already has. */
export function addListeners(
  own: { readonly logPort: number; readonly listeners: readonly ListenerConfig[] },
  more: readonly ListenerConfig[],
): readonly ListenerConfig[] {
  const taken = new Set([own.logPort, ...own.listeners.map(({ port }) => port)]);
  for (const listener of more) {
    if (taken.has(listener.port)) {
      const text = `${listenerName(listener)}:${listener.port}`;
      throw new KvraftError(
        'INVALID_CONFIG',
        `--listen ${text}: this server already uses port ${listener.port}`,
      );
    }
    taken.add(listener.port);
  }
  return [...own.listeners, ...more];
}

const isDialect = (name: string): name is TextDialectName => Object.hasOwn(textDialects, name);

/**
 * The address at which a server accepts RPC connections: its RpcPort, or else its ClientPort, which also serves RPC.
 */
export function rpcAddress({
  id,
  hostname,
  listeners,
}: {
  readonly id: number;
  readonly hostname: string;
  readonly listeners: readonly ListenerConfig[];
}): RpcServerAddress {
  const own = listeners.find(({ protocol }) => protocol === 'rpc') ?? listeners[0];
  assert(own !== undefined, 'a server has a ClientPort');
  return { id, host: hostname, port: own.port };
}
