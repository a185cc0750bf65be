import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { decodeLeniently } from '../../common/input/text.ts';
import { limits } from '../../common/limits.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { FILE_SETTINGS, type ChosenSettings, type FileSettingName } from '../../api/settings.ts';
import type { HistoryLimits } from '../../state/history/history.ts';
import { VOTE_HOLD_MS } from '../../replication/raft/read-lease.ts';
import { defaultReplicaOptions, type ReplicaOptions } from '../../replication/replica/options.ts';
import type { TextDialectName } from '../protocols/text/wire/text-dialects.ts';
import { parseAnnouncements, type Announcement } from './announce.ts';
import { parseHost, resolveHost, type HostEntry, type HostConfig } from './bind.ts';
import { ConfigFields, Variables, type TopFields, type Environment } from './fields.ts';
import { parseConfigJson } from './json.ts';
import { parseEngine, type EngineConfig } from './monitors.ts';
import { VIEW_SERVER_IDS_FROM } from '../../replication/replica/members/view-server-ids.ts';
import { parseDialect, parseListeners, PORT_MAX, type ListenerConfig } from './listeners.ts';
import {
  parseTls,
  parseSecret,
  parseAudit,
  parseInitialUsers,
  type TlsConfig,
  type SecretConfig,
  type AuditConfig,
} from './security.ts';
import { memoryBudget, scaled, type MemoryBudget } from '../host/memory-budget.ts';
import { memoryLimitBytes } from '../../common/process-limits.ts';

/** One server of the cluster. */
export interface ServerConfig extends HostConfig {
  readonly id: number;
  /** True if the server listens on all interfaces only because neither `hostname` nor `bind` is set. */
  readonly isOpenByDefault: boolean;
  /** Set if the entry has no `hostname`, which is then `localhost`. */
  readonly isUnnamed?: true;
  /** The port of the first listener, which serves the text protocol. */
  readonly clientPort: number;
  /** All ports for clients, the ClientPort first. */
  readonly listeners: readonly ListenerConfig[];
  /** The other servers and `kvraft status` connect here. */
  readonly logPort: number;
}

/** A whole configuration, with all defaults filled in. A running server reads `FILE_SETTINGS` from its `EffectiveSettings` instead. */
export interface ClusterConfig extends EngineConfig {
  /** The absolute path of the configuration file. It need not exist if the text came from elsewhere. */
  readonly file: string;
  /** The absolute path of the data directory. Each server uses its own subdirectory. */
  readonly path: string;
  readonly servers: readonly ServerConfig[];
  readonly requestTimeoutMs: number;
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** The limit for an argument of a Redis command. The setting `valueBytesMax` sets it too, but its default is higher. */
  readonly redisValueBytesMax: number;
  readonly connectionsMax: number;
  /** The number of threads that handle client sockets. With 0, the serving thread handles them. */
  readonly clientThreads: number;
  /** Host names accepted at an HttpPort in addition to the servers' own. `*` accepts any name. */
  readonly httpHosts: readonly string[];
  /** Whether metrics are served without authentication, even if authentication is enabled. */
  readonly publicMetrics: boolean;
  readonly segmentBytes: number;
  /** The longest pause between two scrubs. 0 disables scrubs and the comparison of state hashes. */
  readonly scrubIntervalMs: number;
  /** The age and size limits for earlier values of keys. The leader's limits apply to all servers. */
  readonly history: HistoryLimits;
  /** Whether a compaction request from an etcd client discards history, which affects all clients. */
  readonly etcdCompacts: boolean;
  /** etcd clients see each server under this name, followed by its id. */
  readonly etcdMemberPrefix: string;
  /** The master name under which Redis Sentinel clients find the cluster. */
  readonly redisMasterName: string;
  /** Whether Sentinel clients can find the servers without a login. */
  readonly publicSentinel: boolean;
  /** The version that Redis clients see in HELLO and INFO. */
  readonly redisVersion: string;
  readonly redisAnnounce: readonly Announcement[];
  readonly sentinelAnnounce: readonly Announcement[];
  readonly memory: MemoryBudget;
  readonly replica: ReplicaOptions;
  /** Null if TLS is disabled. */
  readonly tls: TlsConfig | null;
  /** Null if there is no cluster secret. Without TLS, any process that reaches a LogPort can then act as a server. */
  readonly secret: SecretConfig | null;
  /** The absolute path of the file with the users of a new cluster, or null if authentication is optional. */
  readonly initialUsersFile: string | null;
  /** Null if the audit log is disabled. */
  readonly audit: AuditConfig | null;
  /** The settings above that the cluster can override, if the file or a variable sets them. */
  readonly fileSettings: ChosenSettings;
  /** The names of the environment variables that override settings in the file. */
  readonly variables: readonly string[];
  /** Messages about settings that earlier releases accept, but that probably do not do what the user meant. See `checkConfigWarnings`. */
  readonly warnings: readonly string[];
}

export const SERVER_ID_MAX = 65_535;
export const ETCD_MEMBER_PREFIX = 'server-';
export const REDIS_MASTER_NAME = 'kvraft';
export const SCRUB_INTERVAL_MS = 6 * 3_600_000;
const DEFAULT_PATH = './data';
const HTTP_HOSTS_MAX = 100;
const CLIENT_THREADS_MAX = 64;
const MIB = 1024 * 1024;
const YEAR_MS = 365 * 24 * 3_600_000;
/** The choices for which servers must be in contact to bootstrap a new cluster. */
const FOUNDINGS = ['majority', 'all'] as const;
const FINISHES = ['automatic', 'manual'] as const;

/** Inputs to the configuration other than the file. */
export interface ConfigContext {
  /** The dialect to use if the file sets none. */
  readonly dialect?: TextDialectName | undefined;
  /** Environment variables that override the file. Default: none. */
  readonly environment?: Environment;
}

/** The data directory of a server. */
export const serverDirectory = (config: ClusterConfig, serverId: number): string =>
  resolve(config.path, `server-${serverId}`);

/** The data directory of a monitor. */
export const monitorDirectory = (config: ClusterConfig, monitorId: number): string =>
  resolve(config.path, `monitor-${monitorId}`);

/**
 * Reads a configuration file. Throws `INVALID_CONFIG` with a one-line message that names the setting and the problem.
 */
export function readConfig(file: string, context: ConfigContext = {}): ClusterConfig {
  let text: string;
  try {
    text = decodeLeniently(file, readFileSync(file));
  } catch (cause) {
    if (cause instanceof KvraftError) throw new KvraftError('INVALID_CONFIG', cause.message, { cause });
    throw new KvraftError(
      'INVALID_CONFIG',
      `${file}: ${messageOf(cause)}; specify a file with --config, or run in a directory that has a config.json`,
      { cause },
    );
  }
  return parseConfig(text, file, context);
}

/**
 * Parses the text of a configuration. `file` appears in errors, and relative paths are resolved against its directory.
 */
export function parseConfig(text: string, file: string, context: ConfigContext = {}): ClusterConfig {
  const { value, notes } = parseConfigJson(text, file);
  const variables = new Variables(context.environment ?? {});
  const top: TopFields = new ConfigFields(file, '', value, variables, notes);
  const path = top.path('path', DEFAULT_PATH);
  const dialect = parseDialect(top, context.dialect ?? 'kvraft');
  const bind = top.host('bind', '');
  const serverPorts: ServerAddresses[] = [];
  const servers = top
    .list('servers', 1, limits.serversMax)
    .map((fields) => parseServer(fields, dialect, bind, serverPorts));
  const { monitors, ...engine } = parseEngine(top, bind);
  const entries = [...servers, ...monitors];
  const memory = memoryBudget(
    top.bytes('memoryBytesMax', 64 * MIB, Number.MAX_SAFE_INTEGER, memoryLimitBytes()),
  );
  const config: Omit<ClusterConfig, 'fileSettings'> = {
    file: resolve(file),
    path: resolve(dirname(file), path === '...' || path === '' ? DEFAULT_PATH : path),
    servers: servers.map((server) => ({
      ...server,
      ...resolveHost(server, entries),
      isOpenByDefault: server.hostname === '' && server.bind === '',
      ...(server.hostname === '' && { isUnnamed: true }),
    })),
    monitors: monitors.map((monitor) => ({ ...monitor, ...resolveHost(monitor, entries) })),
    requestTimeoutMs: top.milliseconds(
      'requestTimeoutMs',
      1,
      3_600_000,
      FILE_SETTINGS.requestTimeoutMs.default,
    ),
    keyBytesMax: top.integer('keyBytesMax', 1, limits.keyBytesConfigurableMax, limits.keyBytesMax),
    valueBytesMax: top.integer('valueBytesMax', 1, limits.valueBytesCeiling, limits.valueBytesMax),
    redisValueBytesMax: top.integer('valueBytesMax', 1, limits.valueBytesCeiling, limits.valueBytesCeiling),
    connectionsMax: top.integer('connectionsMax', 1, 1_000_000, memory.connectionsMax),
    clientThreads: top.integer('clientThreads', 0, CLIENT_THREADS_MAX, 0),
    httpHosts: top.words('httpHosts', HTTP_HOSTS_MAX),
    publicMetrics: top.flag('publicMetrics', false),
    segmentBytes: limits.segmentBytes,
    scrubIntervalMs: top.milliseconds('scrubIntervalMs', 0, YEAR_MS, SCRUB_INTERVAL_MS),
    history: {
      msMax: top.milliseconds('historyMsMax', 1_000, YEAR_MS, limits.historyMsMax),
      bytesMax: top.integer('historyBytesMax', 16 * MIB, 1_048_576 * MIB, limits.historyBytesMax),
      fitsDisk: !top.isSet('historyBytesMax'),
    },
    etcdCompacts: top.flag('etcdCompacts', true),
    etcdMemberPrefix: parseName(top, 'etcdMemberPrefix', ETCD_MEMBER_PREFIX),
    redisMasterName: parseName(top, 'redisMasterName', REDIS_MASTER_NAME),
    publicSentinel: top.flag('publicSentinel', false),
    redisVersion: parseRedisVersion(top),
    redisAnnounce: parseAnnouncements(top, 'redisAnnounce'),
    sentinelAnnounce: parseAnnouncements(top, 'sentinelAnnounce'),
    memory,
    replica: parseReplicaOptions(top, memory),
    tls: parseTls(top, dirname(file)),
    secret: parseSecret(top, dirname(file)),
    initialUsersFile: parseInitialUsers(top, dirname(file)),
    audit: parseAudit(top, dirname(file)),
    ...engine,
    variables: [...variables.found],
    warnings: notes.warnings,
  };
  top.done();
  checkServers(top, config, serverPorts);
  return { ...config, fileSettings: fileSettingsOf(top, config) };
}

function fileSettingsOf(top: TopFields, config: Omit<ClusterConfig, 'fileSettings'>): ChosenSettings {
  const { history, replica, keyBytesMax, valueBytesMax, requestTimeoutMs } = config;
  const values: Record<FileSettingName, number> = {
    historyMsMax: history.msMax,
    historyBytesMax: history.bytesMax,
    logBytesMax: replica.logBytesMax,
    keyBytesMax,
    valueBytesMax,
    requestTimeoutMs,
    etcdCompacts: Number(config.etcdCompacts),
  };
  return Object.fromEntries(Object.entries(values).filter(([name]) => top.isSet(name as FileSettingName)));
}

/** The ports of one server, each with the name of the setting that defines it. */
type ServerAddresses = readonly { readonly location: string; readonly port: number }[];

type ServerEntry = Omit<ServerConfig, 'bind' | 'isOpenByDefault'> & HostEntry;

function parseServer(
  fields: ConfigFields,
  dialect: TextDialectName,
  bind: string,
  serverPorts: ServerAddresses[],
): ServerEntry {
  const id = fields.integer('Id', 0, SERVER_ID_MAX);
  const host = parseHost(fields, bind);
  const clientPort = fields.integer('ClientPort', 1, PORT_MAX);
  const logPort = fields.integer('LogPort', 1, PORT_MAX);
  const listeners = parseListeners(fields, clientPort, parseDialect(fields, dialect));
  fields.done();
  const ports = listeners.map(({ location, listener }) => ({ location, port: listener.port }));
  serverPorts.push(ports.toSpliced(1, 0, { location: 'LogPort', port: logPort }));
  return { id, ...host, clientPort, logPort, listeners: listeners.map(({ listener }) => listener) };
}

function parseName(
  top: TopFields,
  setting: 'etcdMemberPrefix' | 'redisMasterName',
  byDefault: string,
): string {
  const name = top.word(setting, byDefault);
  if (/^[\w.-]{1,128}$/.test(name)) return name;
  const allowed = 'letters, digits, dots, hyphens and underscores';
  throw top.fault(setting, `must consist of 1 to 128 ${allowed}, got ${JSON.stringify(name)}`);
}

function parseRedisVersion(top: TopFields): string {
  const version = top.word('redisVersion', REDIS_VERSION);
  if (/^\d{1,3}(\.\d{1,3}){2}$/.test(version)) return version;
  throw top.fault('redisVersion', `expected a version such as "7.4.0", got ${JSON.stringify(version)}`);
}

function parseReplicaOptions(top: TopFields, memory: MemoryBudget): ReplicaOptions {
  const defaults = defaultReplicaOptions;
  const heartbeatIntervalMs = top.milliseconds(
    'heartbeatIntervalMs',
    10,
    60_000,
    defaults.heartbeatIntervalMs,
  );
  const electionTimeoutMs = top.milliseconds('electionTimeoutMs', 50, 600_000, defaults.electionTimeoutMs);
  if (electionTimeoutMs < 4 * heartbeatIntervalMs) {
    throw top.fault(
      'electionTimeoutMs',
      `must be at least four times heartbeatIntervalMs, got ${electionTimeoutMs}`,
    );
  }
  const leaseReads = top.flag('leaseReads', false);
  // A leadership transfer has one election timeout, and must outlast a lease.
  if (leaseReads && electionTimeoutMs < 2 * VOTE_HOLD_MS)
    throw top.fault(
      'electionTimeoutMs',
      `must be at least ${2 * VOTE_HOLD_MS} with leaseReads, got ${electionTimeoutMs}`,
    );
  return {
    ...defaults,
    tickMs: Math.min(defaults.tickMs, heartbeatIntervalMs),
    heartbeatIntervalMs,
    electionTimeoutMs,
    diskStallMsMax: top.milliseconds('diskStallMsMax', 100, 600_000, defaults.diskStallMsMax),
    leaseReads,
    logBytesMax: top.integer('logBytesMax', MIB, 16_384 * MIB, scaled(memory, limits.logBytesMax)),
    logFitsDisk: !top.isSet('logBytesMax'),
    dirtyBytesMax: top.integer(
      'unflushedBytesMax',
      MIB,
      1_024 * MIB,
      scaled(memory, limits.unflushedBytesMax),
    ),
    uncommittedBytesMax: top.integer(
      'uncommittedBytesMax',
      MIB,
      16_384 * MIB,
      scaled(memory, limits.uncommittedBytesMax),
    ),
    foundingWaitMs:
      top.choice('founding', FOUNDINGS, 'majority') === 'all' ? Infinity : defaults.foundingWaitMs,
    finishUpgradeMs:
      top.choice('finishUpgrade', FINISHES, 'automatic') === 'manual' ? Infinity : defaults.finishUpgradeMs,
  };
}

/** Checks that server ids are unique, and that no two listeners of servers or monitors share an address. */
function checkServers(
  top: TopFields,
  { engine, servers, monitors }: Pick<ClusterConfig, 'engine' | 'servers' | 'monitors'>,
  serverPorts: readonly ServerAddresses[],
): void {
  const ids = new Map<number, number>();
  const addresses = new Map<string, string>();
  const take = (hostname: string, port: number, location: string): void => {
    const address = `${hostname.toLowerCase()}:${port}`;
    const other = addresses.get(address);
    if (other !== undefined)
      throw top.fault(location, `port ${port} on ${hostname} is already used by ${other}`);
    addresses.set(address, location);
  };
  for (const [at, { id, hostname }] of servers.entries()) {
    const twin = ids.get(id);
    if (twin !== undefined)
      throw top.fault(`servers[${at}].Id`, `${id} is already the Id of servers[${twin}]`);
    ids.set(id, at);
    if (engine === 'primary-backup' && id >= VIEW_SERVER_IDS_FROM)
      throw top.fault(
        `servers[${at}].Id`,
        `must be below ${VIEW_SERVER_IDS_FROM} with the primary-backup engine, got ${id}`,
      );
    for (const { location, port } of serverPorts[at] ?? [])
      take(hostname, port, `servers[${at}].${location}`);
  }
  for (const [at, { hostname, port }] of monitors.entries()) take(hostname, port, `monitors[${at}].Port`);
}
