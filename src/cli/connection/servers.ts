import type { ServerAddress } from '../../client/index.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { splitList } from '../../common/input/words.ts';
import { clientFiles } from '../../server/config/security.ts';
import type { Environment } from '../../server/config/fields.ts';
import { readConfig, type ClusterConfig } from '../../server/config/config.ts';
import { hasOnlyRedisPort } from '../../server/config/configured-address.ts';
import { FIRST_PORTS } from '../../server/config/plain-config.ts';
import type { ClientTls, TlsFiles } from '../../common/tls/tls-files.ts';
import { printNotice } from '../program/errors.ts';
import { withCurrentMembers } from '../../server/members/cluster-record.ts';
import { environmentFor, findConfig, type ClusterOptions } from './contexts.ts';
import { KnownMembers } from './known-members.ts';
import { hasCredentials } from './credentials.ts';

/** The address of `kvraft dev` and of the first server of a local cluster. */
const DEFAULT_SERVER = `localhost:${FIRST_PORTS.ClientPort}`;

/** A command that connects several times mentions the default only once. */
let isDefaultMentioned = false;

/** The command-line options that locate the cluster. */
export interface ServerOptions extends ClusterOptions, TlsFiles {
  readonly json?: true;
}

/** The addresses and TLS settings of a cluster. */
export interface ClusterLocation {
  readonly servers: readonly (string | ServerAddress)[];
  /** Omitted if the cluster does not use TLS. */
  readonly tls?: ClientTls;
}

/**
 * Finds the servers in `--servers`, `--config`, a named context, KVRAFT_SERVERS, KVRAFT_CONFIG, ./config.json or the current context,
 * in that order, and otherwise uses localhost:8000. The TLS files come from the command line, or else from the same source as the servers.
 */
export function findCluster(options: ServerOptions, environment: Environment): ClusterLocation {
  const location = configuredCluster(options, environment);
  return { ...location, servers: knownMembers(options, location)?.servers ?? location.servers };
}

/** Makes later commands with the same options try these members too. */
export function rememberMembers(
  options: ServerOptions,
  environment: Environment,
  members: readonly ServerAddress[],
): void {
  try {
    knownMembers(options, configuredCluster(options, environment))?.remember(members);
  } catch (error) {
    // The files that located the cluster can change while a command runs.
    if (!(error instanceof KvraftError)) throw error;
  }
}

const knownMembers = (options: ServerOptions, { servers, tls }: ClusterLocation): KnownMembers | null =>
  options.servers === undefined && tls?.ca !== undefined && tls.checksHost !== false
    ? new KnownMembers(servers, tls.ca)
    : null;

function configuredCluster(options: ServerOptions, environment: Environment): ClusterLocation {
  const location = findServers(options, environmentFor(options, environment));
  const { tls } = { ...location, ...tlsOf(options, location.tls) };
  if (tls === undefined) return location;
  // The servers of a `redis-server` find each other by IP addresses, which their certificates need not name.
  const isRedis = location.servers.every(
    (server) => typeof server === 'string' && server.startsWith('rediss://'),
  );
  return { ...location, tls: { ...tls, ...(isRedis && tls.ca !== undefined && { checksHost: false }) } };
}

/** Reads a server's configuration, with the members that it knows today. */
export const readCurrentConfig = (file: string, environment: Environment): ClusterConfig =>
  withCurrentMembers(readConfig(file, { environment }));

function findServers(options: ServerOptions, environment: Environment): ClusterLocation {
  const { KVRAFT_SERVERS = '', KVRAFT_CA: ca, KVRAFT_CERT: cert, KVRAFT_KEY: key } = environment;
  const config = findConfig(options, environment);
  if (config !== null) return configuredServers(config, environment);
  const named = (text: string, where: string): ClusterLocation => ({
    servers: splitServers(text, where),
    ...(/(https|rediss):\/\//.test(text) && { tls: {} }),
    ...tlsOf({ ca, cert, key }),
  });
  if (options.servers !== undefined) return named(options.servers, '--servers');
  if (KVRAFT_SERVERS !== '') return named(KVRAFT_SERVERS, 'KVRAFT_SERVERS');
  const advice = 'use --servers host:port, --config file or KVRAFT_SERVERS';
  // Any program could be listening on the default port, so it must never receive credentials.
  if (hasCredentials([DEFAULT_SERVER], environment)) {
    const message = `no cluster specified, and credentials are sent only to a server that you name: ${advice}`;
    throw new KvraftError('INVALID_CONFIG', message);
  }
  if (!isDefaultMentioned)
    printNotice(`no cluster specified, trying ${DEFAULT_SERVER}; to choose one, ${advice}`, options);
  isDefaultMentioned = true;
  return named(DEFAULT_SERVER, 'the default');
}

function splitServers(text: string, where: string): string[] {
  const servers = splitList(text);
  if (servers.length === 0) throw invalid(`${where} contains no server address`);
  return servers;
}

function configuredServers(file: string, environment: Environment): ClusterLocation {
  const { servers, tls } = readCurrentConfig(file, environment);
  const addresses = servers
    .filter((server) => !hasOnlyRedisPort(server))
    .map(({ hostname, clientPort, listeners }) => {
      const port = listeners.find(({ protocol }) => protocol === 'rpc')?.port ?? clientPort;
      return { host: hostname, port };
    });
  const files = tls && clientFiles(tls);
  return { servers: addresses, ...(files !== null && { tls: files }) };
}

/** Returns the specified TLS files, or an empty object if there are none. If they lack a CA, they keep that of `replaced`. */
export function tlsOf(
  named: { readonly [File in keyof TlsFiles]: string | undefined },
  replaced?: TlsFiles | null,
): Pick<ClusterLocation, 'tls'> {
  const { ca = '', cert = '', key = '' } = named;
  const tls = { ...(ca !== '' && { ca }), ...(cert !== '' && { cert }), ...(key !== '' && { key }) };
  if (Object.keys(tls).length === 0) return {};
  return { tls: replaced?.ca === undefined ? tls : { ca: replaced.ca, ...tls } };
}
