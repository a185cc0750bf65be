import { KvraftError } from '../../common/errors.ts';
import { isTakenPort } from '../../base/listening-port.ts';
import type { Environment } from '../config/fields.ts';
import { serverDirectory, parseConfig, type ClusterConfig } from '../config/config.ts';
import {
  DEFAULT_PORTS,
  FIRST_PORTS,
  LOCAL_PORTS,
  LOCAL_SENTINEL_PORT,
  plainServers,
  type PlainServer,
} from '../config/plain-config.ts';
import type { ServerStatus } from '../status/status.ts';

export interface AloneOptions {
  /** The directory that contains the server's data directory. Default: `./data`. */
  readonly dataDir?: string;
  readonly environment?: Environment;
  /** Use the default ports of etcd and Redis. A real etcd or Redis that starts later then cannot have them. */
  readonly usesDefaultPorts?: boolean;
  /** Also open a Sentinel port. */
  readonly sentinel?: boolean;
}

/** The Id of a server without a configuration. */
export const ALONE = 0;

/**
 * The limit of start attempts. Other processes may be probing for free ports at the same time, and hold each
 * one briefly.
 */
const TRIES_MAX = 20;

/**
 * Starts a single-server cluster without a configuration. It serves only local clients, and uses the next
 * free ports if the default ones are taken.
 */
export async function startAlone<Started extends { status(): ServerStatus | Promise<ServerStatus> }>(
  options: AloneOptions,
  start: (config: ClusterConfig) => Promise<Started>,
): Promise<{ readonly config: ClusterConfig; readonly server: Started }> {
  for (let tries = 1; ; tries++) {
    const config = await configAlone(options);
    try {
      return { config, server: await start(config) };
    } catch (error) {
      if (tries === TRIES_MAX || !(await isForPort(error, config))) throw error;
    }
  }
}

/** Whether the start failed because another process took a port after it was probed. */
async function isForPort(error: unknown, config: ClusterConfig): Promise<boolean> {
  if (!(error instanceof KvraftError) || error.code !== 'INVALID_CONFIG' || !error.retryable) return false;
  const { code } = (error.cause ?? {}) as { readonly code?: unknown };
  // An error from another thread loses its `cause`, so also probe the ports.
  return code === 'EADDRINUSE' || isPortTaken(config);
}

/**
 * Returns an error if the data directory belongs to a multi-server cluster, in which case the server would
 * wait for the others forever.
 */
export function multiServerError(config: ClusterConfig, { voters }: ServerStatus): KvraftError | null {
  if (voters.every((id) => id === ALONE)) return null;
  return new KvraftError(
    'INVALID_CONFIG',
    `${serverDirectory(config, ALONE)} belongs to a cluster with the servers ${voters.toSorted((a, b) => a - b).join(', ')}: ` +
      'start them with their configuration, or use another data directory',
  );
}

async function configAlone({
  dataDir,
  environment = {},
  usesDefaultPorts,
  sentinel,
}: AloneOptions): Promise<ClusterConfig> {
  const configWith = (server: PlainServer): ClusterConfig => {
    const text = JSON.stringify({ ...(dataDir !== undefined && { path: dataDir }), servers: [server] });
    return parseConfig(text, 'the single-server configuration', { environment });
  };
  const [usual] = plainServers(['localhost']) as [PlainServer];
  const { bind = null } = configWith(usual).servers[0] ?? {};
  const ports: Record<string, number> = {
    ...FIRST_PORTS,
    ...(usesDefaultPorts ? { EtcdPort: DEFAULT_PORTS.etcd, RedisPort: DEFAULT_PORTS.redis } : LOCAL_PORTS),
    ...(sentinel && { SentinelPort: usesDefaultPorts ? DEFAULT_PORTS.sentinel : LOCAL_SENTINEL_PORT }),
  };
  for (const [name, first] of Object.entries(ports))
    for (let port = first; await isTakenPort({ port, host: bind });) ports[name] = ++port;
  return configWith({ ...usual, ...ports });
}

/** Whether any port of the configuration is in use. */
async function isPortTaken({ servers }: ClusterConfig): Promise<boolean> {
  for (const { bind, logPort, listeners } of servers)
    for (const port of [logPort, ...listeners.map((listener) => listener.port)])
      if (await isTakenPort({ port, host: bind })) return true;
  return false;
}
