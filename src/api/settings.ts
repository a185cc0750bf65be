/**
 * The replicated settings: numbers that are part of the replicated state, and that an administrator can change while the cluster runs.
 * To add one, add a row here and run `npm run reference`, which updates the manual. Defaults and bounds are replicated behavior.
 */
import { parseBytes } from '../common/input/parse-bytes.ts';
import { parseDurationOrZero } from '../common/input/parse-duration.ts';
import { limits } from '../common/limits.ts';
import { OLDEST_RELEASE, releaseOf, type Feature } from '../common/releases.ts';
import { DATABASES_MAX, DEFAULT_DATABASES } from './collections/commands.ts';

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;

export interface SettingDefinition {
  readonly unit: 'ms' | 'bytes' | 'keys' | 'count';
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** Plain text, for `kvraft settings list` and the manual. */
  readonly description: string;
  /** Markdown that only the manual adds. */
  readonly note?: string;
  /** False if no request is refused because of this setting. */
  readonly isLimit?: false;
  /** Set if the oldest cluster version cannot store the setting. */
  readonly feature?: Feature;
}

export interface FileSettingDefinition extends SettingDefinition {
  /** The minimum in a file, if it is lower than `min`. */
  readonly fileMin?: number;
  /** Set if the default can differ from `default`. With `memory`, the configuration scales it. */
  readonly defaultDependsOn?: 'memory' | 'disk' | 'protocol';
}

/** The default of a setting that the cluster derives by itself. Until it has done so, the setting limits nothing. */
export const AUTOMATIC = Number.MAX_SAFE_INTEGER;

const STATE_SETTINGS = {
  redisWorkMsBase: {
    unit: 'ms',
    default: 500,
    min: 10,
    max: 3_600_000,
    description: 'the work that a Redis request can do beyond what its size and its data allow',
    note: 'See [Work budget](#work-budget).',
  },
  redisWorkMsMax: {
    unit: 'ms',
    default: 30_000,
    min: 500,
    max: 3_600_000,
    description: 'the work of one Redis request, however much data it uses',
  },
  redisRequestMemoryBytesMax: {
    unit: 'bytes',
    default: AUTOMATIC,
    min: 16 * MIB,
    max: 262_144 * MIB,
    description: 'all memory of one Redis request; by default, what the smallest member has for it',
    note: 'See [Memory](#memory).',
  },
  redisScriptBytesMax: {
    unit: 'bytes',
    default: 256 * MIB,
    min: MIB,
    max: 1_024 * MIB,
    description: 'the memory of a Lua script',
  },
  redisChangesBytesMax: {
    unit: 'bytes',
    default: 768 * MIB,
    min: 32 * MIB,
    max: 65_536 * MIB,
    description: 'the memory for the keys and elements that one Redis request uses or writes',
  },
  redisCommandBytesMax: {
    unit: 'bytes',
    default: 96 * MIB,
    min: MIB,
    // Unanswered requests share a third of `limits.clientBytesMax`.
    max: 192 * MIB,
    description: 'a Redis command or MULTI block, counting 32 bytes more for each argument',
  },
  redisReplyBytesMax: {
    unit: 'bytes',
    default: 256 * MIB,
    min: MIB,
    // A reply is built as one string, and V8 limits those to just under 512 MiB.
    max: 384 * MIB,
    description: 'the reply to one Redis request',
  },
  redisTrackedKeysMax: {
    unit: 'keys',
    default: 1_000_000,
    min: 0,
    max: 1_000_000_000,
    description: 'the keys that a server tracks for client-side caching; 0 for as many as fit',
    note: 'See [Client-side caching](redis.md#client-side-caching).',
    isLimit: false,
  },
  redisIdleMsMax: {
    unit: 'ms',
    default: 0,
    min: 0,
    max: 365 * 24 * HOUR_MS,
    description: 'the time after which an idle Redis connection is closed; 0 for never',
    note: 'Redis calls it `timeout`.',
    isLimit: false,
  },
  redisSubscriberBytesMax: {
    unit: 'bytes',
    default: 32 * MIB,
    min: 0,
    max: 262_144 * MIB,
    description: 'the unread messages at which a Redis subscriber is closed; 0 for as many as fit',
    note: 'See [Slow subscribers](#slow-subscribers).',
  },
  redisSubscriberSoftBytesMax: {
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 262_144 * MIB,
    description: 'the unread messages that a Redis subscriber can have only briefly; 0 for no such limit',
  },
  redisSubscriberSoftMsMax: {
    unit: 'ms',
    default: 0,
    min: 0,
    max: 365 * 24 * HOUR_MS,
    description: 'the time for which a Redis subscriber can exceed redisSubscriberSoftBytesMax',
    isLimit: false,
  },
  redisDatabases: {
    unit: 'count',
    default: DEFAULT_DATABASES,
    min: 1,
    max: DATABASES_MAX,
    description: 'the number of Redis databases',
    note: 'See [Databases](redis.md#databases).',
    isLimit: false,
  },
  redisRdbVersion: {
    unit: 'count',
    default: 0,
    min: 0,
    max: 80,
    description: 'the RDB version of the Redis that reads the dumps; 80 for Valkey 9, 0 for any',
    note: 'See [The format of dumps](redis.md#the-format-of-dumps).',
    isLimit: false,
    feature: 'originFormat',
  },
  legacyClients: {
    unit: 'count',
    default: 0,
    min: 0,
    max: 1,
    description: 'if 1, an adopted cluster admits its earlier clients without TLS, or as the user default',
    note: 'See [Legacy clients](security.md#legacy-clients).',
    isLimit: false,
  },
  anonymousClients: {
    unit: 'count',
    default: 0,
    min: 0,
    max: 1,
    description: 'if 1, those legacy clients are the user default without a login; a restore does not set it',
    isLimit: false,
  },
  etcdRequestBytesMax: {
    unit: 'bytes',
    default: limits.etcdRequestBytesMax,
    min: 256,
    max: limits.valueBytesCeiling,
    description: 'an etcd request',
    note: 'Reads and watch fragments can have 512 KiB more.',
  },
  etcdTransactionOpsMax: {
    unit: 'count',
    default: limits.transactionOpsMax,
    // Locks and elections use transactions too.
    min: 2,
    // A transaction with two full branches stays within `limits.decodedValuesMax`.
    max: 8_192,
    description: 'the comparisons, or the operations of one branch, in an etcd transaction',
  },
  etcdWatchBatchBytes: {
    unit: 'bytes',
    default: MIB,
    min: MIB,
    max: 32 * MIB,
    description: 'the changes that an etcd watch gets at once while it is behind',
    note: 'A change affects only new watches.',
    isLimit: false,
  },
  etcdProgressIntervalMs: {
    unit: 'ms',
    default: 5_000,
    min: 100,
    max: 3_600_000,
    description: 'the time between the progress notifications of an idle etcd watch',
    isLimit: false,
  },
  etcdQuotaAlarm: {
    unit: 'count',
    default: 0,
    min: 0,
    max: 1,
    description: 'if 1, an etcd write that exceeds the byte quota on all keys activates the NOSPACE alarm',
    note: 'See [Alarms](etcd.md#alarms).',
    isLimit: false,
  },
} as const satisfies Readonly<Record<string, SettingDefinition>>;

/**
 * The settings that each server takes from its configuration until the cluster has a value. They can differ between servers, so no
 * result of the state machine may depend on them. Each also needs a field in `server/config/input.ts`.
 */
export const FILE_SETTINGS = {
  historyMsMax: {
    unit: 'ms',
    default: limits.historyMsMax,
    min: 1_000,
    max: 365 * 24 * HOUR_MS,
    description: 'the age of the key history',
    note: 'See [Retention](guarantees.md#retention).',
    isLimit: false,
  },
  historyBytesMax: {
    unit: 'bytes',
    default: limits.historyBytesMax,
    min: 16 * MIB,
    max: 1_048_576 * MIB,
    description: 'the disk space of the key history; a small disk lowers the default',
    isLimit: false,
    defaultDependsOn: 'disk',
  },
  logBytesMax: {
    unit: 'bytes',
    default: limits.logBytesMax,
    min: MIB,
    max: 16_384 * MIB,
    description: 'the log kept for a follower that is down; a small disk or memory lowers the default',
    note: 'A follower that is catching up gets more.',
    isLimit: false,
    defaultDependsOn: 'memory',
  },
  keyBytesMax: {
    unit: 'bytes',
    default: limits.keyBytesMax,
    min: 1,
    max: limits.keyBytesConfigurableMax,
    description: 'a key in a request, except through Redis and etcd',
    note: 'See [Libraries](libraries.md) before you change it.',
  },
  valueBytesMax: {
    unit: 'bytes',
    default: limits.valueBytesMax,
    min: 1,
    max: limits.valueBytesCeiling,
    description: 'a value in a request; for Redis, the default is 16 MiB',
    defaultDependsOn: 'protocol',
  },
  requestTimeoutMs: {
    unit: 'ms',
    default: 30_000,
    // The request that corrects this setting must have time to succeed.
    min: 1_000,
    max: HOUR_MS,
    description: 'the time that a request waits for a majority',
    note: 'It is longer on [slow disks](operations.md#slow-servers).',
    isLimit: false,
    fileMin: 1,
  },
  etcdCompacts: {
    unit: 'count',
    default: 1,
    min: 0,
    max: 1,
    description: 'if 1, etcd clients can compact the key history',
    isLimit: false,
  },
} as const satisfies Readonly<Record<string, FileSettingDefinition>>;

export const SETTINGS = /* @__PURE__ */ (() => ({ ...STATE_SETTINGS, ...FILE_SETTINGS }))();

export type SettingName = keyof typeof SETTINGS;
export type StateSettingName = keyof typeof STATE_SETTINGS;
export type FileSettingName = keyof typeof FILE_SETTINGS;

/** The values of the settings that are the same on all servers. */
export type SettingValues = Readonly<Record<StateSettingName, number>>;

/** The values that an administrator or a configuration has set. */
export type ChosenSettings = Readonly<Partial<Record<SettingName, number>>>;

/** Where the value of a setting comes from. `configuration` includes environment variables. */
export type SettingSource = 'cluster' | 'configuration' | 'default';

export const DEFAULT_SETTINGS = /* @__PURE__ */ (() =>
  Object.fromEntries(
    Object.entries(STATE_SETTINGS).map(([name, row]) => [name, row.default]),
  ))() as SettingValues;

/** New values for some settings. Null restores the default. */
export type SettingChanges = Readonly<Partial<Record<SettingName, number | null>>>;

/** Finds a setting by its name in any case. */
export const settingNamed = (name: string): SettingName | undefined =>
  (Object.keys(SETTINGS) as SettingName[]).find((each) => each.toLowerCase() === name.toLowerCase());

/** Parses a value as users type it: a number, or a size, duration, `true` or `false` where that fits. Returns null if it is invalid. */
export function parseSetting(name: SettingName, text: string): number | null {
  const { unit, max }: SettingDefinition = SETTINGS[name];
  if (unit === 'bytes') return parseBytes(text);
  if (/^\d+$/.test(text)) return Number(text);
  if (unit === 'ms' && /[a-z]/i.test(text)) return parseDurationOrZero(text);
  return max === 1 && /^(true|false)$/.test(text) ? Number(text === 'true') : null;
}

/** Returns why a setting cannot have this value, or null if it can. Null is a valid value. */
export function settingFault(name: string, value: unknown): string | null {
  if (!Object.hasOwn(SETTINGS, name)) return `unknown replicated setting ${JSON.stringify(name)}`;
  const { min, max } = SETTINGS[name as SettingName];
  const isValid = value === null || (Number.isInteger(value) && Number(value) >= min && Number(value) <= max);
  return isValid ? null : `${name} must be an integer from ${min} to ${max}`;
}

/** The cluster version that these changes need. */
export const releaseOfChanges = (changes: SettingChanges): number =>
  Math.max(
    OLDEST_RELEASE,
    ...Object.keys(changes).flatMap((name) => {
      const { feature }: SettingDefinition = SETTINGS[name as SettingName];
      return feature === undefined ? [] : releaseOf(feature);
    }),
  );

export const isSettingChanges = (value: unknown): value is SettingChanges =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  Object.entries(value).every(([name, each]) => settingFault(name, each) === null);
