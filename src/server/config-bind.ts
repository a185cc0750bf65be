import { isLoopback } from '../net/server-address.ts';
import type { ConfigFields } from './config-fields.ts';

/** What the entry of a server or a monitor says of where it is; empty where it says nothing. */
export interface HostEntry {
  readonly hostname: string;
  readonly bind: string;
}

/** Where a server or a monitor is. */
export interface Place {
  /** Others reach it here. */
  readonly hostname: string;
  /** The address or name of its machine that it listens at; null: all of them. */
  readonly bind: string | null;
}

/** `bind` is what holds for the whole cluster; `name` that of the field for the host. */
export function parseHost(fields: ConfigFields, bind: string, name = 'Hostname'): HostEntry {
  return {
    hostname: fields.host(name, ''),
    bind: fields.host('bind', bind),
  };
}

/**
 * `all`: the entries of all servers and monitors. Where each of them is written to be on this machine, nobody else has a reason to
 * call, and a server listens at its own host alone. What is left out says nothing: the host may be a container.
 */
export function placeOf({ hostname, bind }: HostEntry, all: readonly HostEntry[]): Place {
  const isLocal = all.every((entry) => isLoopback(entry.hostname));
  const host = bind === '' && isLocal ? hostname.replace(/^.*localhost$/i, 'localhost') : bind;
  return {
    hostname: hostname === '' ? 'localhost' : hostname,
    bind: host === '' || host === '*' ? null : host,
  };
}
