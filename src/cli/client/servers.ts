import { existsSync } from 'node:fs';
import type { ServerAddress } from '../../client/index.ts';
import { KvraftError } from '../../base/errors.ts';
import { clientFiles } from '../../server/config-tls.ts';
import type { Environment } from '../../server/config-variables.ts';
import { readConfig } from '../../server/config.ts';
import type { TlsFiles } from '../../tls/tls-files.ts';
import { DEFAULT_CONFIG } from '../options.ts';

/** What the command line says about where the cluster is. */
export interface ServerOptions extends TlsFiles {
  readonly servers?: string;
  readonly config?: string;
}

/** Where a cluster is, and how to talk to it. */
export interface ClusterLocation {
  readonly servers: readonly (string | ServerAddress)[];
  /** Left out where nobody speaks TLS. */
  readonly tls?: TlsFiles;
}

/**
 * The servers to ask: `--servers`, else `--config`, else KVRAFT_SERVERS, else KVRAFT_CONFIG, else a config.json that is here. The files for
 * TLS are those of the command line, else what comes from where the servers do.
 */
export function findCluster(options: ServerOptions, environment: Environment): ClusterLocation {
  return { ...findServers(options, environment), ...tlsOf(options) };
}

/** The configuration that a command goes by; null where it is to ask servers that are named elsewhere. */
export function findConfig({ servers, config }: ServerOptions, environment: Environment): string | null {
  if (servers !== undefined || config !== undefined) return config ?? null;
  const { KVRAFT_SERVERS = '', KVRAFT_CONFIG = '' } = environment;
  if (KVRAFT_SERVERS !== '') return null;
  if (KVRAFT_CONFIG !== '') return KVRAFT_CONFIG;
  return existsSync(DEFAULT_CONFIG) ? DEFAULT_CONFIG : null;
}

function findServers(options: ServerOptions, environment: Environment): ClusterLocation {
  const { KVRAFT_SERVERS = '', KVRAFT_CA: ca, KVRAFT_CERT: cert, KVRAFT_KEY: key } = environment;
  const config = findConfig(options, environment);
  if (config !== null) return configuredServers(config, environment);
  const named = (text: string, where: string): ClusterLocation => ({
    servers: splitServers(text, where),
    ...(text.includes('https://') && { tls: {} }),
    ...tlsOf({ ca, cert, key }),
  });
  if (options.servers !== undefined) return named(options.servers, '--servers');
  if (KVRAFT_SERVERS !== '') return named(KVRAFT_SERVERS, 'KVRAFT_SERVERS');
  throw new KvraftError(
    'INVALID_CONFIG',
    'which cluster? name its servers with --servers host:port, --config file or KVRAFT_SERVERS',
  );
}

function splitServers(text: string, where: string): string[] {
  const servers = text.split(/[,\s]+/).filter((server) => server !== '');
  if (servers.length === 0) throw new KvraftError('INVALID_ARGUMENT', `${where} names no server`);
  return servers;
}

function configuredServers(file: string, environment: Environment): ClusterLocation {
  const { servers, tls } = readConfig(file, { environment });
  const addresses = servers.map(({ hostname, clientPort, listeners }) => {
    const port = listeners.find(({ protocol }) => protocol === 'rpc')?.port ?? clientPort;
    return { host: hostname, port };
  });
  return { servers: addresses, ...(tls !== null && { tls: clientFiles(tls) }) };
}

/** The files that are named; nothing where none is. */
export function tlsOf(named: { readonly [File in keyof TlsFiles]: string | undefined }): Pick<
  ClusterLocation,
  'tls'
> {
  const { ca = '', cert = '', key = '' } = named;
  const tls = { ...(ca !== '' && { ca }), ...(cert !== '' && { cert }), ...(key !== '' && { key }) };
  return Object.keys(tls).length === 0 ? {} : { tls };
}
