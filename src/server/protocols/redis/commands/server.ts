/** The commands that describe and configure the server. They report only values that are true of kvraft. */
import { type AccessChange, type QuotaLimits } from '../../../../api/access-change.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { normalizeEvents } from '../../../../state/redis/pubsub.ts';
import { map, OK, type Reply } from '../../../../api/redis/reply.ts';
import {
  parseSetting,
  settingFault,
  settingNamed,
  SETTINGS,
  type SettingName,
} from '../../../../api/settings.ts';
import { accessFailure } from '../../../../api/wire/access-changes.ts';
import { limits } from '../../../../common/limits.ts';
import { supports } from '../../../../common/releases.ts';
import type { SlowLogSettings } from '../../../service/kv-service.ts';
import type { Fields } from '../cluster-view.ts';
import { type ResultOrTask, type Handlers, type RedisClient, type Result } from '../redis-client.ts';
import { error, matching, NOT_AN_INTEGER, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { formatSaveRules, parseSaveRules, type SaveRule } from '../snapshots.ts';
import { REPLICA_PRIORITY, role } from '../sentinel/roles.ts';
import { info, lastSave, LATENCY_PERCENTILES } from './info.ts';
import { maxmemoryChange, maxmemoryParameters, parseMaxmemory } from './maxmemory.ts';
import { formatOutputLimits, OUTPUT_LIMITS, parseOutputLimits, subscriberChanges } from './output-limits.ts';
import { isNoticeable, isTuning } from './tuning.ts';

/** Redis's name for `redisTrackedKeysMax`. */
const TRACKED_KEYS = 'tracking-table-max-keys';
/** Redis's name for `redisIdleMsMax`, in seconds. */
const TIMEOUT = 'timeout';
const EVENTS = 'notify-keyspace-events';

/** Redis accepts each parameter about replicas under an older name too. */
const withOldNames = (fields: Fields): Fields =>
  Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      [name, name.replace('replica', 'slave')].map((each) => [each, value]),
    ),
  );

/** The parameters that have a fixed value. */
const fixedParameters = ({ setup }: RedisClient): Fields => ({
  databases: setup.service.store.settings.redisDatabases,
  ...{ port: setup.cluster.own().port, maxclients: setup.admission.connectionsMax },
  'proto-max-bulk-len': setup.settings.redisValueBytesMax,
  save: formatSaveRules(setup.cluster.snapshots?.rules ?? []),
  ...{ appendonly: 'yes', appendfsync: 'always', 'cluster-enabled': 'no' },
  ...{ 'no-appendfsync-on-rewrite': 'no', daemonize: 'no', unixsocket: '', 'protected-mode': 'no' },
  ...{ 'enable-debug-command': 'no', 'enable-module-command': 'no', activedefrag: 'no' },
  ...{ 'acllog-max-len': limits.redisAclLogEntriesMax, 'acl-pubsub-default': 'resetchannels', aclfile: '' },
  ...{ 'latency-tracking': 'yes', 'latency-tracking-info-percentiles': LATENCY_PERCENTILES.join(' ') },
  'client-query-buffer-limit': setup.service.store.settings.redisCommandBytesMax,
  ...withOldNames({
    ...{ 'replica-read-only': 'no', 'replica-serve-stale-data': 'no', 'replica-priority': REPLICA_PRIORITY },
    'min-replicas-to-write': setup.cluster.quorum() - 1,
  }),
  ...setup.cluster.parameters,
});

function getParameters(client: RedisClient, args: readonly string[]): ResultOrTask {
  const patterns = args.slice(2).map((pattern) => pattern.toLowerCase());
  return client.read((view) => {
    const settings = Object.entries(client.setup.service.settings.values).map(
      ([name, value]) => [name.toLowerCase(), value] as const,
    );
    const all: Fields = {
      ...Object.fromEntries(client.setup.service.redis.inertParameters.remembered),
      ...fixedParameters(client),
      ...maxmemoryParameters(view.redisQuota),
      ...Object.fromEntries(settings),
      ...client.setup.service.activity.slowLog.settings,
      [TRACKED_KEYS]: client.setup.service.store.settings.redisTrackedKeysMax,
      [TIMEOUT]: Math.ceil(client.setup.service.store.settings.redisIdleMsMax / 1_000),
      [OUTPUT_LIMITS]: formatOutputLimits(client.setup.service.store.settings),
      [EVENTS]: view.redisEvents,
    };
    const names = matching(Object.keys(all), patterns);
    return Array.isArray(names) ? map(names.flatMap((name) => [name, String(all[name])])) : names;
  });
}

function setParameters(client: RedisClient, args: readonly string[]): ResultOrTask {
  if (args.length % 2 !== 0) return SYNTAX_ERROR;
  const fixed = fixedParameters(client);
  const { snapshots } = client.setup.cluster;
  let saveRules: readonly SaveRule[] | null = null;
  let events: string | null = null;
  let maxmemory: QuotaLimits = {};
  const settings: Partial<Record<SettingName, number>> = {};
  const { activity, redis } = client.setup.service;
  const inert = new Map<string, string>();
  const slowLog: Partial<Record<keyof SlowLogSettings, number>> = {};
  for (let at = 2; at < args.length; at += 2) {
    const [given = '', value = ''] = args.slice(at, at + 2);
    const name = given.toLowerCase();
    const failed = (reason: string): Reply =>
      error(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${reason}`);
    const setting = name === TRACKED_KEYS ? 'redisTrackedKeysMax' : settingNamed(name);
    const limit = parseMaxmemory(name, value);
    if (typeof limit === 'string') return failed(limit);
    if (limit !== null) maxmemory = { ...maxmemory, ...limit };
    else if (setting !== undefined) {
      const fault = settingFault(setting, (settings[setting] = parseSetting(setting, value) ?? NaN));
      if (fault !== null) return failed(fault);
    } else if (name === TIMEOUT) {
      const [seconds, max] = [parseInteger(value), SETTINGS.redisIdleMsMax.max / 1_000];
      if (seconds === null) return failed("argument couldn't be parsed into an integer");
      if (seconds < 0 || seconds > max) return failed(`argument must be between 0 and ${max} inclusive`);
      // Earlier cluster versions have no timeout, and accept 0.
      const { store } = client.setup.service;
      if (seconds > 0 || supports(store.release, 'idleTimeout')) settings.redisIdleMsMax = 1_000 * seconds;
    } else if (name === OUTPUT_LIMITS) {
      const parsed = parseOutputLimits(value);
      if (typeof parsed === 'string') return failed(parsed);
      if (parsed.limitsOthers === true)
        return failed('kvraft pauses a normal client that does not read, so its limits are always 0');
      // Earlier cluster versions accept only their fixed limits.
      const { release, settings: current } = client.setup.service.store;
      const { subscribers } = parsed;
      if (supports(release, 'subscriberLimits')) Object.assign(settings, subscribers);
      else Object.assign(settings, subscriberChanges(current, subscribers));
    } else if (name === 'save' && snapshots !== undefined) {
      saveRules = parseSaveRules(value.split(' '));
      if (saveRules === null) return failed('Invalid save parameters');
    } else if (name === EVENTS) {
      events = normalizeEvents(value);
      if (events === null) return failed("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    } else if (Object.hasOwn(activity.slowLog.settings, name)) {
      const [amount, min] = [parseInteger(value), name === 'slowlog-log-slower-than' ? -1 : 0];
      if (amount === null) return failed("argument couldn't be parsed into an integer");
      if (amount < min) return failed(`argument must be between ${min} and 9223372036854775807 inclusive`);
      slowLog[name as keyof SlowLogSettings] = Math.min(amount, Number.MAX_SAFE_INTEGER);
    } else if (isTuning(name) || isNoticeable(name)) inert.set(name, value);
    else if (!Object.hasOwn(fixed, name))
      return error(`ERR Unknown option or number of arguments for CONFIG SET - '${given.slice(0, 128)}'`);
    else if (value.toLowerCase() !== String(fixed[name]).toLowerCase())
      return failed(`in kvraft, its value is always '${fixed[name]}'`);
  }
  return asAdministrator(client, 'config|set', (done) => {
    const { setup, principal, deadlineMs } = client;
    const setSlowLog = (): void => {
      for (const [name, value] of inert) {
        const actual = fixed[name]?.toString();
        if (actual === undefined && !isNoticeable(name)) redis.inertParameters.remember(name, value);
        else if (actual !== value.toLowerCase()) redis.inertParameters.warn(name, value, actual);
      }
      if (snapshots !== undefined && saveRules !== null) snapshots.rules = saveRules;
      if (Object.keys(slowLog).length === 0) return done(OK);
      activity.peers.askSlowLogs({ limit: 0, settings: slowLog }, () => principal.guard.run(done, OK));
    };
    const setEvents = (): void => {
      if (events === null) return setSlowLog();
      setup.service.redis.setEvents(events, deadlineMs, (failure) =>
        principal.guard.run(() => (failure === null ? setSlowLog() : done(failure))),
      );
    };
    const write = (change: AccessChange | null, next: () => void): void => {
      if (change === null) return next();
      setup.service.write(
        [{ op: 'access', change }],
        deadlineMs,
        (outcome) => {
          if (!outcome.ok) return done(outcome.error);
          const status = outcome.results[0]?.status;
          return status === 'too-large' || status === 'exists' ? done(accessFailure(change, status)) : next();
        },
        principal,
        { isGranted: true },
      );
    };
    const setSettings = (): void =>
      write(Object.keys(settings).length === 0 ? null : { action: 'set-settings', settings }, setEvents);
    if (Object.keys(maxmemory).length === 0) return setSettings();
    setup.service.read(principal, deadlineMs, (view) =>
      view.ok ? write(maxmemoryChange(view.redisQuota, maxmemory), setSettings) : done(view.error),
    );
  });
}

/** Runs a command that requires an administrator, or a role that allows it. `action` names it in a denial and in the audit log. */
export function asAdministrator(
  client: RedisClient,
  command: string,
  run: (done: (result: Result) => void) => void,
  action = command,
): ResultOrTask {
  const { setup, principal, deadlineMs } = client;
  return (done) =>
    setup.service.authorize(principal, { type: 'admin', action, command }, deadlineMs, (denial) =>
      denial === null ? run(done) : done(denial),
    );
}

const resetStatistics = (client: RedisClient): ResultOrTask =>
  asAdministrator(client, 'config|resetstat', (done) => {
    client.setup.service.redis.statistics.reset();
    done(OK);
  });

/** Checks the arguments of WAIT and WAITAOF, which end with a timeout. Neither has to wait: a quorum has every acknowledged write on disk. */
function invalidWait(args: readonly string[]): Reply {
  const numbers = args.slice(1).map(parseInteger);
  const timeout = numbers.pop() ?? null;
  if (numbers.includes(null)) return NOT_AN_INTEGER;
  if (timeout === null) return error('ERR timeout is not an integer or out of range');
  return timeout < 0 ? error('ERR timeout is negative') : null;
}

const replicas = ({ setup }: RedisClient): number => setup.cluster.quorum() - 1;

export const serverHandlers = {
  info,
  'config|get': getParameters,
  'config|set': setParameters,
  'config|resetstat': resetStatistics,
  role,
  lastsave: lastSave,
  // Every server accepts reads and writes.
  readonly: () => OK,
  readwrite: () => OK,
  // There are never any modules or functions.
  'module|list': () => [],
  'function|list': () => [],
  'function|flush': () => OK,
  wait: (client, args) => invalidWait(args) ?? replicas(client),
  waitaof: (client, args) => invalidWait(args) ?? [1, replicas(client)],
} satisfies Handlers;
