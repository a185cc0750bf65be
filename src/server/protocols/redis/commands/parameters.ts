/** The parameters of CONFIG GET and CONFIG SET. They report only values that are true of kvraft. */
import type { QuotaLimits } from '../../../../api/access-change.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { parseSetting, settingFault, SETTINGS, type SettingName } from '../../../../api/settings.ts';
import { decodeUtf8, encodeUtf8 } from '../../../../base/byte-strings.ts';
import type { TlsFiles } from '../../../../common/tls/tls-files.ts';
import { normalizeEvents } from '../../../../state/redis/pubsub.ts';
import type { ReadView, SlowLogSettings } from '../../../service/kv-service.ts';
import type { Certificates, Fields } from '../cluster-view.ts';
import { replicasMinOf } from '../data-gate.ts';
import type { RedisClient } from '../redis-client.ts';
import type { Role } from '../replication.ts';
import { REPLICA_PRIORITY } from '../sentinel/roles.ts';
import { formatSaveRules, parseSaveRules, type Snapshots } from '../snapshots.ts';
import { LATENCY_PERCENTILES } from './info.ts';
import { MAXMEMORY_PARAMETERS, maxmemoryParameters, parseMaxmemory } from './maxmemory.ts';
import { formatOutputLimits, OUTPUT_LIMITS, parseOutputLimits } from './output-limits.ts';
import { isNoticeable, isTuning } from './tuning.ts';

/** What a CONFIG SET does once all its values have proved valid. */
export class Changes {
  maxmemory: QuotaLimits = {};
  readonly settings: Partial<Record<SettingName, number>> = {};
  events: string | null = null;
  password: string | null = null;
  readonly slowLog: Partial<Record<keyof SlowLogSettings, number>> = {};
  /** A certificate and its key are valid only together. */
  readonly tlsFiles: Partial<Record<keyof TlsFiles, string>> = {};
  /** The other changes of this server alone. */
  readonly local: (() => void)[] = [];

  /** Whether the changes affect the whole cluster, apart from its users. */
  get isReplicated(): boolean {
    return this.events !== null || Object.keys({ ...this.maxmemory, ...this.settings }).length > 0;
  }
}

/** Adds a value to the changes, or returns the reason why it is invalid. */
type Setter = (value: string, changes: Changes) => string | undefined;

interface Parameter {
  readonly get: (view: ReadView) => string | number | undefined;
  readonly set: Setter;
}

type Parameters = Readonly<Record<string, Parameter>>;

/** Some parameters, by their names in lower case. A lookup of one name does not build the parameters of the other groups. */
interface Group {
  readonly all: (client: RedisClient) => (readonly [name: string, parameter: Parameter])[];
  readonly find: (client: RedisClient, name: string) => Parameter | undefined;
}

/** A group with a parameter for each field of an object that depends on the client. */
const groupOf = <T>(
  fieldsOf: (client: RedisClient) => Readonly<Record<string, T>> | undefined,
  build: (value: T, client: RedisClient, name: string) => Parameter,
): Group => ({
  all: (client) =>
    Object.entries(fieldsOf(client) ?? {}).map(([name, value]) => [name, build(value, client, name)]),
  find(client, name) {
    const fields = fieldsOf(client) ?? {};
    return Object.hasOwn(fields, name) ? build(fields[name] as T, client, name) : undefined;
  },
});

const listed = (parametersOf: (client: RedisClient) => Parameters | undefined): Group =>
  groupOf(parametersOf, (parameter) => parameter);

/** Valkey's names for two parameters of the slow log. */
export const SLOW_LOG_ALIASES: Readonly<Record<string, keyof SlowLogSettings>> = {
  'commandlog-execution-slower-than': 'slowlog-log-slower-than',
  'commandlog-slow-execution-max-len': 'slowlog-max-len',
};

export const slowLogMin = (name: string): number => (name === 'slowlog-log-slower-than' ? -1 : 0);

const integerIn =
  (min: number, max: number, set: (amount: number, changes: Changes) => void): Setter =>
  (value, changes) => {
    const amount = parseInteger(value);
    if (amount === null) return "argument couldn't be parsed into an integer";
    if (amount < min || amount > max)
      return `argument must be between ${min} and ${max === Infinity ? 2n ** 63n - 1n : max} inclusive`;
    set(Math.min(amount, Number.MAX_SAFE_INTEGER), changes);
    return undefined;
  };

/** Redis accepts each parameter about replicas under an older name too. */
const withOldNames = (fields: Fields): Fields =>
  Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      [name, name.replace(/replica(?=s?-)/, 'slave')].map((each) => [each, value]),
    ),
  );

/** The values that CONFIG SET cannot change. */
const fixedValues = ({ setup }: RedisClient): Fields => ({
  databases: setup.service.store.settings.redisDatabases,
  ...{ port: setup.cluster.own().port, maxclients: setup.admission.connectionsMax },
  'proto-max-bulk-len': setup.settings.redisValueBytesMax,
  ...{ save: '', appendonly: 'yes', appendfsync: 'always', 'cluster-enabled': 'no' },
  ...{ 'no-appendfsync-on-rewrite': 'no', daemonize: 'no', unixsocket: '' },
  'protected-mode': setup.service.gate.protectedMode === null ? 'no' : 'yes',
  ...{ 'enable-debug-command': 'no', 'enable-module-command': 'no', activedefrag: 'no' },
  ...{ 'acl-pubsub-default': 'resetchannels', aclfile: encodeUtf8(setup.cluster.acl?.file ?? '') },
  ...{ 'latency-tracking': 'yes', 'latency-tracking-info-percentiles': LATENCY_PERCENTILES.join(' ') },
  'client-query-buffer-limit': setup.service.store.settings.redisCommandBytesMax,
  ...withOldNames({
    ...{ 'replica-read-only': 'no', 'replica-serve-stale-data': 'no', 'replica-priority': REPLICA_PRIORITY },
    'min-replicas-to-write': setup.cluster.quorum() - 1,
    ...(setup.cluster.replication && {
      'replica-priority': setup.cluster.replication.priority,
      'min-replicas-to-write': replicasMinOf(setup.cluster),
      ...setup.cluster.replication.parameters,
    }),
  }),
  ...setup.cluster.parameters,
});

/** Accepts any value, without an effect. `actual` is the value that applies anyway, if there is one. */
function inert({ setup }: RedisClient, name: string, actual?: string | number): Parameter {
  const { inertParameters } = setup.service.redis;
  return {
    get: () => actual ?? inertParameters.remembered.get(name),
    set: (value, { local }) =>
      void local.push(() =>
        actual === undefined && !isNoticeable(name)
          ? inertParameters.remember(name, value)
          : inertParameters.report(name, value, actual?.toString()),
      ),
  };
}

const isInert = (name: string): boolean => isTuning(name) || isNoticeable(name);

const fixed = (actual: string | number): Parameter => ({
  get: () => actual,
  set: (value) =>
    value.toLowerCase() === String(actual).toLowerCase()
      ? undefined
      : `it stays '${actual}'; if kvraft supports another value, set that in the configuration, and restart`,
});

const maxmemory = (name: string): Parameter => ({
  get: (view) => maxmemoryParameters(view.redisQuota)[name],
  set(value, changes) {
    const limit = parseMaxmemory(name, value);
    return typeof limit === 'string' ? limit : void Object.assign(changes.maxmemory, limit);
  },
});

/** Where the rules of Redis grant CONFIG SET, they do not cover the settings of other protocols. */
function maySet(
  { principal: { enforcedPermissions: permissions } }: RedisClient,
  name: SettingName,
): boolean {
  return (
    name.startsWith('redis') ||
    permissions?.hasRules !== true ||
    permissions.administersAllProtocols('config|set')
  );
}

type Builder = (client: RedisClient) => Parameter;

const setting =
  (name: SettingName): Builder =>
  (client) => ({
    get: () => client.setup.service.settings.values[name],
    set: (value, { settings }) =>
      maySet(client, name)
        ? (settingFault(name, (settings[name] = parseSetting(name, value) ?? NaN)) ?? undefined)
        : 'only an administrator can change this setting',
  });

const slowLog =
  (name: keyof SlowLogSettings): Builder =>
  ({ setup }) => ({
    get: () => setup.service.activity.slowLog.settings[name],
    set: integerIn(slowLogMin(name), Infinity, (amount, changes) => (changes.slowLog[name] = amount)),
  });

/** The parameters that all servers share. */
const CLUSTER_PARAMETERS: Readonly<Record<string, Builder>> = {
  ...Object.fromEntries([
    ...MAXMEMORY_PARAMETERS.map((name) => [name, () => maxmemory(name)] as const),
    ...Object.keys(SETTINGS).map((name) => [name.toLowerCase(), setting(name as SettingName)] as const),
    ...Object.entries(SLOW_LOG_ALIASES).map(([alias, name]) => [alias, slowLog(name)] as const),
  ]),
  'tracking-table-max-keys': setting('redisTrackedKeysMax'),
  timeout: ({ setup }) => ({
    get: () => Math.ceil(setup.service.store.settings.redisIdleMsMax / 1_000),
    set: integerIn(0, SETTINGS.redisIdleMsMax.max / 1_000, (seconds, { settings }) => {
      settings.redisIdleMsMax = 1_000 * seconds;
    }),
  }),
  [OUTPUT_LIMITS]: ({ setup }) => ({
    get: () => formatOutputLimits(setup.service.store.settings),
    set(value, { settings }) {
      const parsed = parseOutputLimits(value);
      if (typeof parsed === 'string') return parsed;
      if (parsed.limitsOthers === true)
        return 'kvraft pauses a normal client that does not read, so its limits are always 0';
      return void Object.assign(settings, parsed.subscribers);
    },
  }),
  'notify-keyspace-events': () => ({
    get: (view) => view.redisEvents,
    set: (value, changes) =>
      (changes.events = normalizeEvents(value)) === null
        ? "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
        : undefined,
  }),
};

const yesOrNo = (get: () => boolean, set: (isOn: boolean) => void): Parameter => ({
  get: () => (get() ? 'yes' : 'no'),
  set: (value, { local }) =>
    /^(yes|no)$/i.test(value)
      ? void local.push(() => set(/^yes$/i.test(value)))
      : "argument must be 'yes' or 'no'",
});

const fileParameters = (snapshots: Snapshots): Parameters => ({
  save: {
    get: () => formatSaveRules(snapshots.rules),
    set(value, { local }) {
      const rules = parseSaveRules(value.split(' '));
      return rules === null ? 'Invalid save parameters' : void local.push(() => (snapshots.rules = rules));
    },
  },
  appendonly: yesOrNo(
    () => snapshots.isAppendOnly,
    (isOn) => (snapshots.isAppendOnly = isOn),
  ),
});

export const TLS_PARAMETERS = { cert: 'tls-cert-file', key: 'tls-key-file', ca: 'tls-ca-cert-file' } as const;

const tlsParameters = ({ files }: Certificates): Parameters =>
  Object.fromEntries(
    (['cert', 'key', 'ca'] as const).map((role): [string, Parameter] => [
      TLS_PARAMETERS[role],
      {
        get: () => encodeUtf8(files[role]),
        set(value, { tlsFiles }) {
          if (files[role] !== '') tlsFiles[role] = decodeUtf8(value);
          else if (value !== '')
            return 'the server has started without this file: add it to the configuration, and restart';
          return undefined;
        },
      },
    ]),
  );

function roleParameters(client: RedisClient, { settings }: Role): Parameters {
  const text = (name: 'user' | 'password'): Parameter => ({
    get: () => encodeUtf8(settings[name]),
    set: (value, { local }) => void local.push(() => (settings[name] = decodeUtf8(value))),
  });
  const readOnly = yesOrNo(
    () => settings.isReadOnly,
    (isOn) => (settings.isReadOnly = isOn),
  );
  return {
    ...{
      'replica-read-only': readOnly,
      'slave-read-only': readOnly,
      'replica-announced': yesOrNo(
        () => settings.isAnnounced,
        (isOn) => (settings.isAnnounced = isOn),
      ),
      masteruser: text('user'),
      primaryuser: text('user'),
    },
    ...(client.administers('config|get') && { masterauth: text('password'), primaryauth: text('password') }),
  };
}

const setPassword: Setter = (value, changes) => void (changes.password = value);

function aclParameters(client: RedisClient): Parameters {
  const { acl } = client.setup.cluster;
  const { aclLog } = client.setup.service.redis;
  return {
    'acllog-max-len': {
      get: () => aclLog.lengthMax,
      set: integerIn(0, 10_000, (amount, { local }) => local.push(() => (aclLog.lengthMax = amount))),
    },
    ...(acl !== undefined && {
      'acl-pubsub-default': {
        get: () => (acl.grantsChannels ? 'allchannels' : 'resetchannels'),
        set: (value, { local }) =>
          /^(all|reset)channels$/i.test(value)
            ? void local.push(() => (acl.grantsChannels = /^all/i.test(value)))
            : 'argument(s) must be one of the following: allchannels, resetchannels',
      },
    }),
    // As in Redis, a user who is allowed CONFIG GET sees the password.
    ...(acl !== undefined &&
      client.administers('config|get') && {
        requirepass: { get: () => encodeUtf8(acl.password), set: setPassword },
      }),
  };
}

/** The first group with a name decides. */
const GROUPS: readonly Group[] = [
  groupOf(
    () => CLUSTER_PARAMETERS,
    (build, client) => build(client),
  ),
  groupOf(
    ({ setup }) => setup.service.activity.slowLog.settings,
    (_value, client, name) => slowLog(name as keyof SlowLogSettings)(client),
  ),
  listed(aclParameters),
  listed(
    (client) =>
      client.setup.cluster.replication && roleParameters(client, client.setup.cluster.replication.role),
  ),
  listed(({ setup: { cluster } }) => cluster.snapshots && fileParameters(cluster.snapshots)),
  listed(({ setup: { cluster } }) => cluster.certificates && tlsParameters(cluster.certificates)),
  groupOf(fixedValues, (value, client, name) => (isInert(name) ? inert(client, name, value) : fixed(value))),
  groupOf(
    ({ setup }) => Object.fromEntries(setup.service.redis.inertParameters.remembered),
    (_value, client, name) => inert(client, name),
  ),
];

/** The parameters that have a value, by their names in lower case. */
export const allParameters = (client: RedisClient): ReadonlyMap<string, Parameter> =>
  new Map(GROUPS.toReversed().flatMap(({ all }) => all(client)));

/** Returns undefined unless the parameter has a value. The name is in lower case. */
export function parameterOf(client: RedisClient, name: string): Parameter | undefined {
  for (const { find } of GROUPS) {
    const parameter = find(client, name);
    if (parameter !== undefined) return parameter;
  }
  return undefined;
}

/** Returns null for an unknown parameter. */
export function setterOf(client: RedisClient, name: string): Setter | null {
  if (name === 'requirepass') return setPassword;
  const parameter = parameterOf(client, name);
  if (parameter === undefined) return isInert(name) ? inert(client, name).set : null;
  return client.isReadOnly ? withoutClusterEffect(client, name, parameter.set) : parameter.set;
}

/** Operators send the same CONFIG SET to every server, so an error would stop them. But a replica's `maxmemory` must evict no key. */
const withoutClusterEffect =
  ({ setup }: RedisClient, name: string, set: Setter): Setter =>
  (value, changes) => {
    const trial = new Changes();
    const fault = set(value, trial);
    if (fault !== undefined || !trial.isReplicated) return fault ?? set(value, changes);
    return void changes.local.push(() => setup.service.redis.inertParameters.reportOnReplica(name));
  };
