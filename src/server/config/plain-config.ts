import { join } from 'node:path';

/** The Id of a server that has no configuration from its user. */
export const ALONE = 0;

/** The configuration that such a server writes. `volume` is the parent of its data directory. */
export const singleFileOf = (volume: string): string => join(volume, 'single-server', 'config.json');

/** A server's entry in a generated configuration, with the names capitalized as in the file. */
export interface PlainServer {
  readonly Id: number;
  readonly Hostname: string;
  readonly ClientPort: number;
  readonly LogPort: number;
  readonly HttpPort: number;
  readonly EtcdPort?: number;
  readonly RedisPort?: number;
  readonly SentinelPort?: number;
}

/** A monitor's entry in a generated configuration. */
export interface PlainMonitor {
  readonly Id: number;
  readonly Hostname: string;
  readonly Port: number;
}

/** The ports of the first server on a machine. Further servers on that machine use the following ports. */
export const FIRST_PORTS = { ClientPort: 8_000, LogPort: 9_000, HttpPort: 8_100 } as const;

/** The ports that etcd and Redis clients use by default. A real etcd or Redis may have them. */
export const DEFAULT_PORTS = { etcd: 2_379, redis: 6_379, sentinel: 26_379 } as const;

/** The first etcd and Redis ports of local servers, which do not conflict with a real etcd or Redis. */
export const LOCAL_PORTS = { EtcdPort: 8_700, RedisPort: 8_800 } as const;

export const LOCAL_SENTINEL_PORT = 8_900;

const FIRST_MONITOR_PORT = 9_100;

/** Adds a Sentinel port to an entry, and the Redis port that it requires. */
export function withSentinel(server: PlainServer): PlainServer {
  const before = server.ClientPort - FIRST_PORTS.ClientPort;
  if (server.RedisPort !== undefined) return { ...server, SentinelPort: LOCAL_SENTINEL_PORT + before };
  return {
    ...server,
    RedisPort: DEFAULT_PORTS.redis + before,
    SentinelPort: DEFAULT_PORTS.sentinel + before,
  };
}

/** Creates the entries of a cluster on this machine. */
export const localServers = (count: number): PlainServer[] =>
  plainServers(Array.from({ length: count }, () => 'localhost')).map((server, id) => ({
    ...server,
    EtcdPort: LOCAL_PORTS.EtcdPort + id,
    RedisPort: LOCAL_PORTS.RedisPort + id,
  }));

/** Creates one server entry per host, with ids from 0. A host may appear more than once. */
export const plainServers = (hosts: readonly string[]): PlainServer[] =>
  hosts.map((host, id) => {
    const before = earlierOnSameHost(hosts, id);
    return {
      Id: id,
      Hostname: host,
      ClientPort: FIRST_PORTS.ClientPort + before,
      LogPort: FIRST_PORTS.LogPort + before,
      HttpPort: FIRST_PORTS.HttpPort + before,
    };
  });

/** Creates one monitor entry per host, with ids from 0. A host may appear more than once. */
export const plainMonitors = (hosts: readonly string[]): PlainMonitor[] =>
  hosts.map((host, id) => ({
    Id: id,
    Hostname: host,
    Port: FIRST_MONITOR_PORT + earlierOnSameHost(hosts, id),
  }));

const earlierOnSameHost = (hosts: readonly string[], id: number): number =>
  hosts.slice(0, id).filter((other) => other.toLowerCase() === hosts[id]?.toLowerCase()).length;
