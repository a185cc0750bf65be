import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { serverAddress } from '../config/addresses.ts';
import type { Endpoint } from '../protocols/redis/cluster-view.ts';
import { askAt } from './admin-client.ts';

/** Returns a function that sends a request to the peer port at any address. */
export const askPeerWith =
  (keys: ClusterKeys) =>
  ({ host: hostname, port: logPort }: Endpoint, request: object): Promise<unknown> =>
    askAt(serverAddress({ hostname, logPort }, keys))(request);
