import { invalid } from '../../common/errors.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import { listenerName, type ListenerConfig } from '../config/listeners.ts';
import { FIRST_PORTS } from '../config/plain-config.ts';
import type { KnownAddress } from '../status/member-status.ts';

/** The ports that the operator specified when adding or moving a server. */
export interface NamedPorts {
  readonly clientPort?: number | undefined;
  readonly logPort?: number | undefined;
  readonly rpcPort?: number | undefined;
  readonly memcachedPort?: number | undefined;
  readonly httpPort?: number | undefined;
  readonly etcdPort?: number | undefined;
  readonly redisPort?: number | undefined;
  readonly sentinelPort?: number | undefined;
  readonly listen?: readonly ListenerConfig[];
}

/** The endpoints of a new server. Its ClientPort uses the same dialect as the existing servers. */
export function newEndpoints(
  host: string,
  ports: NamedPorts,
  addresses: readonly KnownAddress[],
): ServerEndpoints {
  const dialect = addresses.find(({ at }) => at !== null)?.at?.clients[0]?.replace(/:\d+$/, '') ?? 'kvraft';
  const { clientPort = FIRST_PORTS.ClientPort, logPort = FIRST_PORTS.LogPort } = ports;
  return { host, logPort, clients: [`${dialect}:${clientPort}`, ...furtherPorts(ports)] };
}

/** The endpoints of a server after a move. Ports that are not specified stay the same. */
export function movedEndpoints(
  server: number,
  host: string,
  ports: NamedPorts,
  addresses: readonly KnownAddress[],
): ServerEndpoints {
  const known = addresses.find(({ id }) => id === server);
  const at = known?.at ?? known?.to;
  if (at === undefined) {
    const ids = addresses.map(({ id }) => id).join(', ');
    throw invalid(`the cluster has no server ${server}; its servers are ${ids}`);
  }
  const [first = '', ...others] = at.clients;
  const nameOf = (client: string): string => client.replace(/:\d+$/, '');
  const further = furtherPorts(ports);
  const staying = others.filter((client) => !further.some((each) => nameOf(each) === nameOf(client)));
  const { clientPort, logPort = at.logPort } = ports;
  const client = clientPort === undefined ? first : `${nameOf(first)}:${clientPort}`;
  return { host, logPort, clients: [client, ...staying, ...further] };
}

const furtherPorts = ({
  rpcPort: rpc,
  memcachedPort: memcached,
  httpPort: http,
  etcdPort: etcd,
  redisPort: redis,
  sentinelPort: sentinel,
  listen = [],
}: NamedPorts): string[] => [
  ...Object.entries({ rpc, memcached, http, etcd, redis, sentinel }).flatMap(([name, port]) =>
    port === undefined ? [] : [`${name}:${port}`],
  ),
  ...listen.map((listener) => `${listenerName(listener)}:${listener.port}`),
];
