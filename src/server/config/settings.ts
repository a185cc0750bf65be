/**
 * The settings of a configuration, other than its lists of servers and monitors. Parsing, defaults, variables, joining and
 * `settings-differ` follow from the rows, and `npm run reference` generates the manual's tables and the Helm chart's checks from them.
 *
 * A row is `scope(type and default, description)`. To add a setting, add a row with its `release` here and a field in `input.ts`; the
 * configuration then has a field of that name. If the cluster can override it, the row belongs in `api/settings.ts` instead.
 */
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { FILE_SETTINGS, type FileSettingDefinition, type FileSettingName } from '../../api/settings.ts';
import { limits } from '../../common/limits.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import { VOTE_HOLD_MS } from '../../replication/raft/read-lease.ts';
import { defaultPrimaryBackupTimings, defaultReplicaOptions } from '../../replication/replica/options.ts';
import { connectionsWithin, scaled, type MemoryBudget } from '../host/memory-budget.ts';
import { textDialectNames } from '../protocols/text/wire/text-dialects.ts';
import type { ConfigFields } from './fields.ts';
import type { ConfigInput } from './input.ts';
import { readLegacyAccess } from './legacy-access.ts';
import { readAuditLog, readReplicationTls, readTls, type TlsConfig } from './security.ts';
import * as type from './setting-types.ts';

type Scope = 'machine' | 'inherited' | 'shared' | 'replicable';

export interface Setting<Value, Default = Value> extends type.SettingType<Value, Default> {
  readonly scope: Scope;
  /** The first supported release that accepts the setting. An earlier one refuses to start with it, so it is not sent to a joining server. */
  readonly release: number;
  /** Markdown, for docs/configuration.md. */
  readonly description: string;
}

const scoped =
  (scope: Scope) =>
  <Value, Default>(
    settingType: type.SettingType<Value, Default>,
    description: string,
  ): Setting<Value, Default> => ({ scope, release: OLDEST_RELEASE, description, ...settingType });

/** Each machine has its own value. */
const machine = scoped('machine');
/** A joining server gets the value of the server that it asks. */
const inherited = scoped('inherited');
/** Inherited, and `kvraft status` reports servers that disagree. */
const shared = scoped('shared');
/** Shared, until the cluster has a value, which then overrides it. */
const replicable = scoped('replicable');

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
export const REDIS_MASTER_NAME = 'kvraft';

const identifier = (byDefault: string): type.SettingType<string> =>
  type.word(
    /^[\w.-]{1,128}$/,
    'must consist of 1 to 128 letters, digits, dots, hyphens and underscores',
    byDefault,
  );

export const DEFAULT_PATH = './data';

const dataPath: type.SettingType<string> = {
  accepts: { kind: 'other' },
  default: DEFAULT_PATH,
  read(fields, name) {
    const path = fields.path(name);
    // Both are placeholders for the default.
    return path === '' || path === '...' ? undefined : path;
  },
};

export const CLUSTER_SETTINGS = {
  path: machine(dataPath, "The parent of each server's data directory, `server-<id>`."),
  bind: machine(type.host, 'The [listen address](#servers) of all servers.'),
  protectedMode: {
    ...inherited(
      type.flag(true),
      'Whether other machines [need credentials](security.md#protected-mode) on every port.',
    ),
    release: 7,
  },
  // A joining server gets the dialects with the entries of the servers.
  dialect: machine(type.choice(textDialectNames, 'kvraft'), 'The [dialect](#servers) of all servers.'),
  httpHosts: inherited(
    type.words(100),
    'Further [host names](http.md#names) under which the `HttpPort` serves keys, or `["*"]`.',
  ),
  publicMetrics: shared(type.flag(false), 'Whether `/metrics` needs no login.'),
  etcdMemberPrefix: shared(
    identifier('server-'),
    'etcd clients see each server under this name, followed by its id.',
  ),
  redisVersion: shared(
    type.word(/^\d{1,3}(\.\d{1,3}){2}$/, 'expected a version such as "7.4.0"', REDIS_VERSION),
    'The version in HELLO and INFO, except in scripts. It adds no commands.',
  ),
  redisMasterName: shared(identifier(REDIS_MASTER_NAME), 'The master name for Sentinel clients.'),
  publicSentinel: shared(
    type.flag(false),
    'Whether [Sentinel](redis.md#without-a-sentinel-password) clients need no login.',
  ),
  redisAnnounce: inherited(
    type.words(100),
    'The [addresses](redis.md#announced-addresses) at which clients reach the Redis ports.',
  ),
  sentinelAnnounce: inherited(type.words(100), 'Likewise for the Sentinel ports.'),
  scrubIntervalMs: shared(
    type.milliseconds(0, 365 * 24 * HOUR_MS, 6 * HOUR_MS),
    'The longest pause between [scrubs](operations.md#damaged-data). `0` also disables state comparisons and the check of `data.mdb` at startup.',
  ),
  tls: machine(type.optional(readTls), 'See [TLS](security.md#tls).'),
  replicationTls: machine(
    type.optional(readReplicationTls),
    'Only `redis-server` sets this, for [`tls-replication`](redis-replicas.md#passwords-and-tls).',
  ),
  clusterSecretFile: machine(type.path, 'The file with the [cluster secret](security.md#cluster-secret).'),
  clusterSecret: machine(type.text, 'The cluster secret itself, instead of a file.'),
  // Servers start requiring the secret one at a time, and one must not turn the requirement off for another.
  clusterSecretRequired: machine(
    type.flag(true),
    'Whether a server with a secret rejects peers that lack it.',
  ),
  initialUsersFile: machine(type.path, 'The [users of a new cluster](security.md#initial-users).'),
  legacyAccess: machine(type.optional(readLegacyAccess), 'See [Legacy clients](security.md#legacy-clients).'),
  auditLog: inherited(type.optional(readAuditLog), 'See [Audit log](security.md#audit-log).'),
  founding: inherited(
    type.choice(['majority', 'all'], 'all'),
    'Whether a `majority` or only `all` servers can [form a new cluster](recovery.md#a-second-cluster-has-formed). If all are on localhost, the default is `majority`.',
  ),
  finishUpgrade: shared(
    type.choice(['automatic', 'manual'], 'automatic'),
    'With `manual`, only a command [finishes an upgrade](upgrading.md).',
  ),
  heartbeatIntervalMs: shared(
    type.milliseconds(10, 60_000, defaultReplicaOptions.heartbeatIntervalMs),
    "The interval of the leader's heartbeats.",
  ),
  electionTimeoutMs: shared(
    type.milliseconds(50, 600_000, defaultReplicaOptions.electionTimeoutMs),
    'An election starts after one to two times this long without a leader.',
  ),
  diskStallMsMax: shared(
    type.milliseconds(100, 600_000, defaultReplicaOptions.diskStallMsMax),
    'The leader [hands over](operations.md#slow-servers) if it makes no progress for this long.',
  ),
  leaseReads: shared(
    type.flag(false),
    'Makes reads faster, but [dependent on clocks](guarantees.md#lease-reads). Only for Raft.',
  ),
  engine: inherited(
    type.choice(['raft', 'primary-backup'], 'raft'),
    '`raft`, or [`primary-backup`](primary-backup.md), which also needs `monitors`.',
  ),
  // The servers of the primary-backup engine cannot join.
  pingIntervalMs: machine(
    type.milliseconds(10, 60_000, defaultPrimaryBackupTimings.pingIntervalMs),
    "With `primary-backup`, the interval of a server's heartbeats to the monitors.",
  ),
  deadPings: machine(
    type.integer(2, 1_000, defaultPrimaryBackupTimings.deadPings),
    'With `primary-backup`, the missed heartbeats after which a server is replaced.',
  ),
};

export const RESOURCE_SETTINGS = {
  connectionsMax: inherited(
    type.integer(1, 1_000_000, connectionsWithin),
    'The client connections of a server. See also [Memory](#memory) and [Open files](#open-files).',
  ),
  clientThreads: machine(type.integer(0, 64, 0), 'The number of [client threads](#client-threads).'),
  memoryBytesMax: machine(
    type.bytes(64 * MIB, Number.MAX_SAFE_INTEGER, (memory) => memory.bytesMax),
    'The [memory](#memory) that the server can use, such as `"1GiB"`.',
  ),
  unflushedBytesMax: inherited(
    type.bytes(MIB, 1_024 * MIB, (memory) => scaled(memory, limits.unflushedBytesMax)),
    'The changes in memory that wait for the disk.',
  ),
  uncommittedBytesMax: inherited(
    type.bytes(MIB, 16_384 * MIB, (memory) => scaled(memory, limits.uncommittedBytesMax)),
    'The changes that wait for a majority.',
  ),
};

/** The cluster stores only numbers, so a setting from 0 to 1 is a flag in a file. */
function typeInFile(row: FileSettingDefinition): type.SettingType<number | boolean> {
  if (row.max === 1) return type.flag(row.default === 1);
  const defaultFor = (memory: MemoryBudget): number =>
    row.defaultDependsOn === 'memory' ? scaled(memory, row.default) : row.default;
  const numeric = row.unit === 'ms' ? type.milliseconds : row.unit === 'bytes' ? type.bytes : type.integer;
  return numeric(
    row.fileMin ?? row.min,
    row.max,
    row.defaultDependsOn === undefined ? row.default : defaultFor,
  );
}

const REPLICABLE_SETTINGS = Object.fromEntries(
  Object.entries(FILE_SETTINGS).map(([name, row]) => [name, replicable(typeInFile(row), row.description)]),
) as {
  [Name in FileSettingName]: (typeof FILE_SETTINGS)[Name]['max'] extends 1
    ? Setting<boolean>
    : Setting<number>;
};

const ROWS = { ...CLUSTER_SETTINGS, ...RESOURCE_SETTINGS, ...REPLICABLE_SETTINGS };

type Rows = typeof ROWS;
export type ConfigSettingName = keyof Rows;
type Parsed = { readonly [Name in ConfigSettingName]: NonNullable<ReturnType<Rows[Name]['read']>> };

/** Compiles only if `input.ts` and the rows have the same names and types. The parser of `tls` fills in its optional fields. */
type Agreeing<A extends B, B extends C, C = A> = A;
type Declared = Required<Omit<ConfigInput, 'servers' | 'monitors' | 'tls'>> & { readonly tls: TlsConfig };

/** The settings that the file or a variable sets, even to their defaults. */
export type ExplicitSettings = Partial<Agreeing<Parsed, Declared>>;

/** All settings, with the defaults filled in. */
export type ConfigSettings = {
  readonly [Name in ConfigSettingName]: Parsed[Name] | Extract<Rows[Name]['default'], null>;
};

export const CONFIG_SETTINGS = Object.entries(ROWS) as readonly [
  ConfigSettingName,
  Setting<ConfigSettings[ConfigSettingName]>,
][];

/** The rules between settings: each must be at least `factor` times the setting `of`, where true counts as 1. */
export const MINIMUMS = [
  { name: 'electionTimeoutMs', factor: 4, of: 'heartbeatIntervalMs', text: 'four times heartbeatIntervalMs' },
  // A leadership transfer has one election timeout, and must outlast a lease.
  {
    name: 'electionTimeoutMs',
    factor: 2 * VOTE_HOLD_MS,
    of: 'leaseReads',
    text: `${2 * VOTE_HOLD_MS} with leaseReads`,
  },
] as const;

/** Reads all settings, or only those in `names`. */
export function readSettings(top: ConfigFields, names?: readonly ConfigSettingName[]): ExplicitSettings {
  const rows = CONFIG_SETTINGS.filter(([name]) => names?.includes(name) ?? true);
  const values = rows.map(([name, { read }]) => [name, read(top, name)] as const);
  return Object.fromEntries(values.filter(([, value]) => value !== undefined));
}

/** Fills in the defaults, and checks the rules between the settings. `top` is the source of `explicit`, for errors. */
export function completeSettings(
  top: ConfigFields,
  explicit: ExplicitSettings,
  memory: MemoryBudget,
): ConfigSettings {
  const values = CONFIG_SETTINGS.map(([name, row]) => [
    name,
    explicit[name] ?? (typeof row.default === 'function' ? row.default(memory) : row.default),
  ]);
  const settings = Object.fromEntries(values) as ConfigSettings;
  for (const { name, factor, of, text } of MINIMUMS) {
    if (settings[name] < factor * Number(settings[of]))
      throw top.fault(name, `must be at least ${text}, got ${settings[name]}`);
  }
  return settings;
}
