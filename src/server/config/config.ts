import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { decodeLeniently } from '../../common/input/text.ts';
import { limits } from '../../common/limits.ts';
import { FILE_SETTINGS, type ChosenSettings } from '../../api/settings.ts';
import type { HistoryLimits } from '../../state/history/history.ts';
import type { PrimaryBackupTimings } from '../../replication/replica/open/open-primary-backup.ts';
import { defaultReplicaOptions, type ReplicaOptions } from '../../replication/replica/options.ts';
import { textDialectNames, type TextDialectName } from '../protocols/text/wire/text-dialects.ts';
import { parseAnnouncements, type Announcement } from './announce.ts';
import { defaultFounding, parseHost, resolveHost, type HostEntry, type HostConfig } from './bind.ts';
import { ConfigFields, Variables, type Environment } from './fields.ts';
import { parseConfigJson } from './json.ts';
import { parseMonitors, type MonitorConfig } from './monitors.ts';
import { VIEW_SERVER_IDS_FROM } from '../../replication/replica/members/view-server-ids.ts';
import { parseListeners, PORT_MAX, type ListenerConfig } from './listeners.ts';
import { parseSecret, type SecretConfig } from './secret.ts';
import { auditConfig, type AuditConfig } from './security.ts';
import {
  completeSettings,
  DEFAULT_PATH,
  readSettings,
  type ConfigSettings,
  type ExplicitSettings,
} from './settings.ts';
import { budgetBesideFiles, withTls, type MemoryBudget } from '../host/memory-budget.ts';
import { memoryOfFilesIn } from '../../common/memory-files.ts';
import { memoryLimitBytes } from '../../common/process-limits.ts';

/** One server of the cluster. */
export interface ServerConfig extends HostConfig {
  readonly id: number;
  /** Set if the entry has no `hostname`, which is then `localhost`. */
  readonly isUnnamed?: true;
  /** The port of the first listener, which serves the text protocol. */
  readonly clientPort: number;
  /** All ports for clients, the ClientPort first. */
  readonly listeners: readonly ListenerConfig[];
  /** The other servers and `kvraft status` connect here. */
  readonly logPort: number;
}

/**
 * A whole configuration: every setting of `settings.ts` with its default filled in, and what follows from them. A running server reads
 * `FILE_SETTINGS` from its `EffectiveSettings` instead.
 */
export interface ClusterConfig extends Omit<ConfigSettings, 'redisAnnounce' | 'sentinelAnnounce'> {
  /** The absolute path of the configuration file. It need not exist if the text came from elsewhere. */
  readonly file: string;
  /** The absolute path of the data directory. Each server uses its own subdirectory. */
  readonly path: string;
  readonly servers: readonly ServerConfig[];
  /** The monitors of the view service. Empty for the Raft engine. */
  readonly monitors: readonly MonitorConfig[];
  readonly timings: PrimaryBackupTimings;
  readonly segmentBytes: number;
  /** The age and size limits for earlier values of keys. The leader's limits apply to all servers. */
  readonly history: HistoryLimits;
  readonly redisAnnounce: readonly Announcement[];
  readonly sentinelAnnounce: readonly Announcement[];
  readonly memory: MemoryBudget;
  readonly replica: ReplicaOptions;
  /** Null if there is no cluster secret. */
  readonly secret: SecretConfig | null;
  /** Null if the audit log is disabled. */
  readonly audit: AuditConfig | null;
  readonly explicit: ExplicitSettings;
  /** The explicit settings that the cluster can override, as numbers. */
  readonly fileSettings: ChosenSettings;
  /** The names of the environment variables that override settings in the file. */
  readonly variables: readonly string[];
  /** Messages about settings that earlier releases accept, but that probably do not do what the user meant. See `checkConfigWarnings`. */
  readonly warnings: readonly string[];
}

export const SERVER_ID_MAX = 65_535;

/** Inputs to the configuration other than the file. */
export interface ConfigContext {
  /** True if all clients use TLS, although the file does not say so. */
  readonly requiresTls?: boolean;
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
  const top = new ConfigFields(file, '', value, variables, notes);
  const explicit = readSettings(top);
  const path = resolve(dirname(file), explicit.path ?? DEFAULT_PATH);
  const limitBytes = memoryLimitBytes();
  const budget = budgetBesideFiles(limitBytes, memoryOfFilesIn(path, limitBytes), explicit.memoryBytesMax);
  const memory = context.requiresTls === true || explicit.tls?.mode === 'require' ? withTls(budget) : budget;
  const settings = completeSettings(top, explicit, memory);
  const dialect = explicit.dialect ?? context.dialect ?? settings.dialect;
  const bind = settings.bind ?? '';
  const serverPorts: ServerAddresses[] = [];
  const servers = top
    .list('servers', 1, limits.serversMax)
    .map((fields) => parseServer(fields, dialect, bind, serverPorts));
  const monitors = parseMonitors(top, settings.engine, bind);
  const entries = [...servers, ...monitors];
  const founding = explicit.founding ?? defaultFounding(entries);
  const replicable = Object.entries(explicit).filter(([name]) => name in FILE_SETTINGS);
  const config: ClusterConfig = {
    ...settings,
    file: resolve(file),
    path,
    dialect,
    founding,
    servers: servers.map((server) => ({
      ...server,
      ...resolveHost(server, entries),
      ...(server.hostname === '' && { isUnnamed: true }),
    })),
    monitors: monitors.map((monitor) => ({ ...monitor, ...resolveHost(monitor, entries) })),
    timings: { pingIntervalMs: settings.pingIntervalMs, deadPings: settings.deadPings },
    segmentBytes: limits.segmentBytes,
    history: {
      msMax: settings.historyMsMax,
      bytesMax: settings.historyBytesMax,
      fitsDisk: explicit.historyBytesMax === undefined,
      isDefault: (explicit.historyBytesMax ?? explicit.historyMsMax) === undefined,
    },
    redisAnnounce: parseAnnouncements(top, 'redisAnnounce', settings.redisAnnounce),
    sentinelAnnounce: parseAnnouncements(top, 'sentinelAnnounce', settings.sentinelAnnounce),
    memory,
    replica: replicaOptions({ ...settings, founding }, explicit),
    secret: parseSecret(top, explicit),
    audit: settings.auditLog && auditConfig(settings.auditLog, dirname(file)),
    explicit,
    fileSettings: Object.fromEntries(replicable.map(([name, value]) => [name, Number(value)])),
    variables: [...variables.found],
    warnings: notes.warnings,
  };
  top.done();
  checkServers(top, config, serverPorts);
  return config;
}

/** The ports of one server, each with the name of the setting that defines it. */
type ServerAddresses = readonly { readonly location: string; readonly port: number }[];

type ServerEntry = Omit<ServerConfig, 'bind'> & HostEntry;

function parseServer(
  fields: ConfigFields,
  dialect: TextDialectName,
  bind: string,
  serverPorts: ServerAddresses[],
): ServerEntry {
  const id = fields.requiredInteger('Id', 0, SERVER_ID_MAX);
  const host = parseHost(fields, bind);
  const clientPort = fields.requiredInteger('ClientPort', 1, PORT_MAX);
  const logPort = fields.requiredInteger('LogPort', 1, PORT_MAX);
  const listeners = parseListeners(fields, clientPort, fields.choice('dialect', textDialectNames) ?? dialect);
  fields.done();
  const ports = listeners.map(({ location, listener }) => ({ location, port: listener.port }));
  serverPorts.push(ports.toSpliced(1, 0, { location: 'LogPort', port: logPort }));
  return { id, ...host, clientPort, logPort, listeners: listeners.map(({ listener }) => listener) };
}

function replicaOptions(settings: ConfigSettings, explicit: ExplicitSettings): ReplicaOptions {
  const defaults = defaultReplicaOptions;
  return {
    ...defaults,
    tickMs: Math.min(defaults.tickMs, settings.heartbeatIntervalMs),
    heartbeatIntervalMs: settings.heartbeatIntervalMs,
    electionTimeoutMs: settings.electionTimeoutMs,
    diskStallMsMax: settings.diskStallMsMax,
    leaseReads: settings.leaseReads,
    logBytesMax: settings.logBytesMax,
    logFitsDisk: explicit.logBytesMax === undefined,
    dirtyBytesMax: settings.unflushedBytesMax,
    uncommittedBytesMax: settings.uncommittedBytesMax,
    foundingWaitMs: settings.founding === 'all' ? Infinity : defaults.foundingWaitMs,
    finishUpgradeMs: settings.finishUpgrade === 'manual' ? Infinity : defaults.finishUpgradeMs,
  };
}

/** Checks that server ids are unique, and that no two listeners of servers or monitors share an address. */
function checkServers(
  top: ConfigFields,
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
