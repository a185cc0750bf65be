import { isLoopback } from '../../base/loopback.ts';
import type { ConfigFields } from './fields.ts';

/** The host settings in the entry of a server or monitor. An omitted setting is an empty string. */
export interface HostEntry {
  readonly hostname: string;
  readonly bind: string;
}

/** The resolved host settings of a server or monitor. */
export interface HostConfig {
  /** The name or address that peers and clients connect to. */
  readonly hostname: string;
  /** The local address or name to listen on, or null for all interfaces. */
  readonly bind: string | null;
}

/** `bind` is the cluster-wide default, and `name` is the name of the host setting. */
export function parseHost(fields: ConfigFields, bind: string, name = 'Hostname'): HostEntry {
  return {
    hostname: fields.host(name) ?? '',
    bind: fields.host('bind') ?? bind,
  };
}

/**
 * Applies the defaults to an entry. `all` holds the entries of all servers and monitors. If they all name a
 * loopback host, no other machine needs to connect, so each listens only on its own host. An omitted hostname
 * does not count as loopback, because the server may run in a container.
 */
export function resolveHost({ hostname, bind }: HostEntry, all: readonly HostEntry[]): HostConfig {
  const isLocal = all.every((entry) => isLoopback(entry.hostname));
  const host = bind === '' && isLocal ? hostname.replace(/^.*localhost$/i, 'localhost') : bind;
  return {
    hostname: hostname === '' ? 'localhost' : hostname,
    bind: host === '' || host === '*' ? null : host,
  };
}

/**
 * The default of `founding`. Machines lose their disks independently, and a majority of empty servers would then form a second cluster. On
 * one machine, programs start servers one by one, and expect a response once a majority is up.
 */
export const defaultFounding = (all: readonly HostEntry[]): 'majority' | 'all' =>
  all.every(({ hostname }) => hostname === '' || isLoopback(hostname)) ? 'majority' : 'all';
