import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { parse, printParseErrorCode, type ParseError } from 'jsonc-parser';
import { KvraftError, messageOf } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import type { HistoryLimits } from '../kv/history/history.ts';
import { defaultReplicaOptions, type ReplicaOptions } from '../replica/options.ts';
import type { TextDialectName } from '../protocols/text/wire/text-dialects.ts';
import { parseHost, placeOf, type HostEntry, type Place } from './config-bind.ts';
import { ConfigFields, type TopFields } from './config-fields.ts';
import { Variables, type Environment } from './config-variables.ts';
import { parseEngine, type EngineConfig } from './config-monitors.ts';
import { VIEW_SERVER_IDS_FROM } from '../replica/view-server-ids.ts';
import { parseDialect, parseListeners, PORT_MAX, type ListenerConfig } from './config-listeners.ts';
import { usualClientThreads } from './client-threads.ts';
import { parseAudit, type AuditConfig } from './config-audit.ts';
import { parseSecret, type SecretConfig } from './config-secret.ts';
import { parseTls, type TlsConfig } from './config-tls.ts';

/** One server of the cluster. */
export interface ServerConfig extends Place {
  readonly id: number;
  /** It listens at all addresses of its machine, and nothing in the configuration shows that this is meant. */
  readonly isOpenUnasked: boolean;
  /** Clients speak the text protocol here: the first of the listeners. */
  readonly clientPort: number;
  /** All ports for clients, the ClientPort first. */
  readonly listeners: readonly ListenerConfig[];
  /** The other servers and `kvraft status` connect here. */
  readonly logPort: number;
}

/** A whole configuration, with all defaults filled in. */
export interface ClusterConfig extends EngineConfig {
  /** Absolute; every server keeps its data in a folder of its own below it. */
  readonly path: string;
  readonly servers: readonly ServerConfig[];
  readonly requestTimeoutMs: number;
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  readonly connectionsMax: number;
  /** Threads that hold the sockets of clients; 0: the serving thread does. */
  readonly clientThreads: number;
  /** Names that clients call a server's HttpPort by, besides those of the servers; `*`: any. */
  readonly httpHosts: readonly string[];
  /** Whoever reaches a server's HttpPort gets its metrics, also where users are asked for. */
  readonly publicMetrics: boolean;
  readonly segmentBytes: number;
  /** How long, and how much of it, the leader has all servers remember what keys were. */
  readonly history: HistoryLimits;
  /** Whether a compaction by a client of etcd forgets what the keys were, for everybody. */
  readonly etcdCompacts: boolean;
  readonly replica: ReplicaOptions;
  /** Null: nobody speaks TLS. */
  readonly tls: TlsConfig | null;
  /** Null: whoever reaches a LogPort can act as a server there. */
  readonly secret: SecretConfig | null;
  /** Null: nobody writes down who does what. */
  readonly audit: AuditConfig | null;
  /** The names of the variables by which the environment takes the place of what the file says. */
  readonly variables: readonly string[];
}

export const SERVER_ID_MAX = 65_535;
const DEFAULT_PATH = './data';
const REQUEST_TIMEOUT_MS = 30_000;
const HTTP_HOSTS_MAX = 100;
const CLIENT_THREADS_MAX = 64;
const MIB = 1024 * 1024;
const YEAR_MS = 365 * 24 * 3_600_000;
/** Who must have met before a new cluster begins. */
const FOUNDINGS = ['majority', 'all'] as const;
const FINISHES = ['automatic', 'manual'] as const;

/** What holds beside the file. */
export interface ConfigSurroundings {
  /** Where the file names no dialect. */
  readonly dialect?: TextDialectName | undefined;
  /** Its variables come before what the file says; none without it. */
  readonly environment?: Environment;
}

/** The folder that a server keeps its data in. */
export const dataFolder = (config: ClusterConfig, serverId: number): string =>
  resolve(config.path, `server-${serverId}`);

/** The folder that a monitor keeps its data in. */
export const monitorFolder = (config: ClusterConfig, monitorId: number): string =>
  resolve(config.path, `monitor-${monitorId}`);

/** Reads a configuration file. Throws an `INVALID_CONFIG` error of one line that names the place and the fault. */
export function readConfig(file: string, surroundings: ConfigSurroundings = {}): ClusterConfig {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (cause) {
    throw new KvraftError(
      'INVALID_CONFIG',
      `${file}: ${messageOf(cause)}; name a file with --config, or start where a config.json is`,
      { cause },
    );
  }
  return parseConfig(text, file, surroundings);
}

/** The same for text; `file` gives errors a place, and relative paths start at its folder. */
export function parseConfig(
  text: string,
  file: string,
  surroundings: ConfigSurroundings = {},
): ClusterConfig {
  const errors: ParseError[] = [];
  const value = parseJson(text, file, errors);
  const error = errors[0];
  if (error !== undefined) {
    const lines = text.slice(0, error.offset).split('\n');
    const place = `line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}`;
    throw new KvraftError(
      'INVALID_CONFIG',
      `${file}: ${place}: not JSON: ${printParseErrorCode(error.error)}`,
    );
  }
  const variables = new Variables(surroundings.environment ?? {});
  const top: TopFields = new ConfigFields(file, '', value, variables);
  const path = top.path('path', DEFAULT_PATH);
  const dialect = parseDialect(top, surroundings.dialect ?? 'kvraft');
  const bind = top.host('bind', '');
  const places: ServerAddresses[] = [];
  const servers = top
    .list('servers', 1, limits.serversMax)
    .map((fields) => parseServer(fields, dialect, bind, places));
  const { monitors, ...engine } = parseEngine(top, bind);
  const entries = [...servers, ...monitors];
  const usualThreads = usualClientThreads(servers.map(({ hostname }) => hostname));
  const config: ClusterConfig = {
    path: resolve(dirname(file), path === '...' || path === '' ? DEFAULT_PATH : path),
    servers: servers.map((server) => ({
      ...server,
      ...placeOf(server, entries),
      isOpenUnasked: server.hostname === '' && server.bind === '',
    })),
    monitors: monitors.map((monitor) => ({ ...monitor, ...placeOf(monitor, entries) })),
    requestTimeoutMs: top.milliseconds('requestTimeoutMs', 1, 3_600_000, REQUEST_TIMEOUT_MS),
    keyBytesMax: top.integer('keyBytesMax', 1, limits.keyBytesCeiling, limits.keyBytesMax),
    valueBytesMax: top.integer('valueBytesMax', 1, limits.valueBytesCeiling, limits.valueBytesMax),
    connectionsMax: top.integer('connectionsMax', 1, 1_000_000, limits.connectionsMax),
    clientThreads: top.integer('clientThreads', 0, CLIENT_THREADS_MAX, usualThreads),
    httpHosts: top.texts('httpHosts', HTTP_HOSTS_MAX),
    publicMetrics: top.flag('publicMetrics', false),
    segmentBytes: limits.segmentBytes,
    history: {
      msMax: top.milliseconds('historyMsMax', 1_000, YEAR_MS, limits.historyMsMax),
      bytesMax: top.integer('historyBytesMax', 16 * MIB, 1_048_576 * MIB, limits.historyBytesMax),
    },
    etcdCompacts: top.flag('etcdCompacts', true),
    replica: parseReplicaOptions(top),
    tls: parseTls(top, dirname(file)),
    secret: parseSecret(top, dirname(file)),
    audit: parseAudit(top, dirname(file)),
    ...engine,
    variables: [...variables.found],
  };
  top.done();
  checkServers(top, config, places);
  return config;
}

function parseJson(text: string, file: string, errors: ParseError[]): unknown {
  try {
    return parse(text.replace(/^\uFEFF/, ''), errors, { allowTrailingComma: true });
  } catch (cause) {
    // The parser calls itself for every bracket.
    if (!(cause instanceof RangeError)) throw cause;
    throw new KvraftError('INVALID_CONFIG', `${file}: not a configuration: too many brackets in brackets`, {
      cause,
    });
  }
}

/** Where a server's entry names the ports that it takes, beside the ports. */
type ServerAddresses = readonly { readonly place: string; readonly port: number }[];

type ServerEntry = Omit<ServerConfig, 'bind' | 'isOpenUnasked'> & HostEntry;

function parseServer(
  fields: ConfigFields,
  dialect: TextDialectName,
  bind: string,
  places: ServerAddresses[],
): ServerEntry {
  const id = fields.integer('Id', 0, SERVER_ID_MAX);
  const host = parseHost(fields, bind);
  const clientPort = fields.integer('ClientPort', 1, PORT_MAX);
  const logPort = fields.integer('LogPort', 1, PORT_MAX);
  const listeners = parseListeners(fields, clientPort, parseDialect(fields, dialect));
  fields.done();
  const ports = listeners.map(({ place, listener }) => ({ place, port: listener.port }));
  places.push(ports.toSpliced(1, 0, { place: 'LogPort', port: logPort }));
  return { id, ...host, clientPort, logPort, listeners: listeners.map(({ listener }) => listener) };
}

function parseReplicaOptions(top: TopFields): ReplicaOptions {
  const defaults = defaultReplicaOptions;
  const heartbeatIntervalMs = top.milliseconds(
    'heartbeatIntervalMs',
    10,
    60_000,
    defaults.heartbeatIntervalMs,
  );
  const electionTimeoutMs = top.milliseconds('electionTimeoutMs', 50, 600_000, defaults.electionTimeoutMs);
  if (electionTimeoutMs < 4 * heartbeatIntervalMs) {
    throw top.fault('electionTimeoutMs', `${electionTimeoutMs} is less than four times heartbeatIntervalMs`);
  }
  return {
    tickMs: Math.min(defaults.tickMs, heartbeatIntervalMs),
    heartbeatIntervalMs,
    electionTimeoutMs,
    diskStallMsMax: top.milliseconds('diskStallMsMax', 100, 600_000, defaults.diskStallMsMax),
    logBytesMax: top.integer('logBytesMax', MIB, 16_384 * MIB, defaults.logBytesMax),
    dirtyBytesMax: top.integer('unflushedBytesMax', MIB, 1_024 * MIB, defaults.dirtyBytesMax),
    uncommittedBytesMax: top.integer('uncommittedBytesMax', MIB, 16_384 * MIB, defaults.uncommittedBytesMax),
    foundingWaitMs:
      top.choice('founding', FOUNDINGS, 'majority') === 'all' ? Infinity : defaults.foundingWaitMs,
    finishUpgradeMs:
      top.choice('finishUpgrade', FINISHES, 'automatic') === 'manual' ? Infinity : defaults.finishUpgradeMs,
  };
}

/** Ids must differ, and so must the addresses that servers and monitors listen at. */
function checkServers(
  top: TopFields,
  { engine, servers, monitors }: ClusterConfig,
  places: readonly ServerAddresses[],
): void {
  const ids = new Map<number, number>();
  const addresses = new Map<string, string>();
  const take = (hostname: string, port: number, place: string): void => {
    const address = `${hostname.toLowerCase()}:${port}`;
    const other = addresses.get(address);
    if (other !== undefined) throw top.fault(place, `${port} on ${hostname} is also ${other}`);
    addresses.set(address, place);
  };
  for (const [at, { id, hostname }] of servers.entries()) {
    const twin = ids.get(id);
    if (twin !== undefined) throw top.fault(`servers[${at}].Id`, `${id} is also the Id of servers[${twin}]`);
    ids.set(id, at);
    if (engine === 'primary-backup' && id >= VIEW_SERVER_IDS_FROM)
      throw top.fault(
        `servers[${at}].Id`,
        `${id} is not below ${VIEW_SERVER_IDS_FROM}, as this engine wants it`,
      );
    for (const { place, port } of places[at] ?? []) take(hostname, port, `servers[${at}].${place}`);
  }
  for (const [at, { hostname, port }] of monitors.entries()) take(hostname, port, `monitors[${at}].Port`);
}
