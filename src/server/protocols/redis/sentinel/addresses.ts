/** The addresses and names under which Sentinel clients know the servers. */
import { withoutMapping } from '../../../../base/loopback.ts';
import { createHash } from 'node:crypto';
import type { Peer } from '../../../service/access/peer.ts';
import type { Endpoint, RedisCluster, RedisServer } from '../cluster-view.ts';

/** The parts of a client that determine which addresses it gets. */
export interface Recipient {
  readonly principal: { readonly peer: Pick<Peer, 'localAddress'> };
  readonly setup: { readonly cluster: Pick<RedisCluster, 'mode' | 'isUnnamed'> };
}

/** The hosts that lead every client to its own machine. */
const LOCAL_HOST = /^((.*\.)?localhost|127\.[\d.]+|0\.0\.0\.0|::1?)$/i;

/** What `localhost` resolves to, and the address of a client whose socket has none. */
const LOCALHOST_ADDRESSES = ['127.0.0.1', '::1', ''];

/**
 * Replaces a local host by the address at which the client has reached this machine. A server without a Sentinel port keeps a
 * configured host, because `localhost` is right for the clients of a container with published ports.
 */
export function reachable({ principal, setup: { cluster } }: Recipient, endpoint: Endpoint): Endpoint {
  const host = withoutMapping(principal.peer.localAddress ?? '');
  if (endpoint.isAnnounced === true || LOCALHOST_ADDRESSES.includes(host)) return endpoint;
  const isReplaced =
    (cluster.isUnnamed === true && endpoint.host === 'localhost') ||
    (cluster.mode !== 'combined' && LOCAL_HOST.test(endpoint.host) && !LOCAL_HOST.test(host));
  return isReplaced ? { host, port: endpoint.port } : endpoint;
}

/** The port at which a server answers as a Sentinel. */
export const sentinelOf = ({ data, sentinel }: Pick<RedisServer, 'data' | 'sentinel'>): Endpoint =>
  sentinel ?? data;

export const nameOf = ({ host, port }: Endpoint): string =>
  `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Clients distinguish Sentinels by this id. */
export const runIdOf = ({ host, port }: Endpoint): string =>
  createHash('sha1').update(`${host}:${port}`).digest('hex');
