/** The commands that describe and configure the server. They report only values that are true of kvraft. */
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { CHANNEL, normalizeEvents, PATTERN, SHARD_CHANNEL } from '../../../../state/redis/pubsub.ts';
import { map, OK, type Reply } from '../../../../api/redis/reply.ts';
import { settingFault, settingNamed, SETTINGS, type SettingName } from '../../../../api/settings.ts';
import { parseBytes } from '../../../../base/input/parse-bytes.ts';
import { DATABASES } from '../../../../api/redis/request.ts';
import type { CommandStatistics, ReadView } from '../../../service/kv-service.ts';
import {
  REDIS_VERSION,
  type ResultOrTask,
  type PortCommand,
  type RedisClient,
  type Result,
} from '../redis-client.ts';
import { error, matching, NOT_AN_INTEGER, SYNTAX_ERROR, verbatim } from '../wire/resp-replies.ts';

type Fields = Readonly<Record<string, string | number>>;

/** The sections of INFO. `view` is null while a restore is incomplete. */
const sections: Readonly<Record<string, (client: RedisClient, view: ReadView | null) => Fields>> = {
  Server: ({ setup }) => ({
    ...{ redis_version: REDIS_VERSION, redis_mode: 'standalone', server_name: 'kvraft' },
    ...{ tcp_port: setup.cluster.own().port, server_time_usec: Math.round(setup.clock.wallMs() * 1_000) },
  }),
  Clients: ({ setup: { service, admission } }) => ({
    connected_clients: service.redis.clients.connected.size,
    maxclients: admission.connectionsMax,
    blocked_clients: service.redis.waiters.count,
    total_blocking_keys: service.redis.waiters.keyCount,
    total_blocking_keys_on_nokey: service.redis.waiters.neededKeyCount,
  }),
  Memory: (_client, view) => ({
    ...(view !== null && { number_of_cached_scripts: view.redisScriptCount }),
    maxmemory: 0,
    maxmemory_policy: 'noeviction',
  }),
  Persistence: (_client, view) => ({
    loading: Number(view === null),
    rdb_bgsave_in_progress: 0,
    aof_enabled: 1,
    aof_rewrite_in_progress: 0,
  }),
  Stats({ setup }) {
    const { clients, subscriptions, statistics } = setup.service.redis;
    return {
      total_connections_received: clients.accepted,
      total_commands_processed: [...statistics.commands.values()].reduce(
        (sum, each) => sum + callsOf(each),
        0,
      ),
      total_error_replies: statistics.errorCount,
      evicted_keys: 0,
      pubsub_channels: subscriptions.topicCount(CHANNEL),
      pubsub_patterns: subscriptions.topicCount(PATTERN),
      pubsubshard_channels: subscriptions.topicCount(SHARD_CHANNEL),
    };
  },
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  CPU: () => ({}),
  Commandstats: ({ setup }) =>
    Object.fromEntries(
      [...setup.service.redis.statistics.commands].map(([name, each]) => [
        `cmdstat_${name}`,
        describeCalls(each),
      ]),
    ),
  Errorstats: ({ setup }) =>
    Object.fromEntries(
      [...setup.service.redis.statistics.errors].map(([code, count]) => [
        `errorstat_${code}`,
        `count=${count}`,
      ]),
    ),
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: (_client, view) => (view === null ? {} : databaseSizes(view)),
};

const callsOf = ({ received, rejected }: CommandStatistics): number => received - rejected;

function describeCalls(command: CommandStatistics): string {
  const calls = callsOf(command);
  const usec = Math.round(command.durationMs * 1_000);
  const times = `usec=${usec},usec_per_call=${(usec / Math.max(1, calls)).toFixed(2)}`;
  return `calls=${calls},${times},rejected_calls=${command.rejected},failed_calls=${command.failed}`;
}

/** Omits the databases that are empty, or that the user cannot read completely. */
function databaseSizes(view: ReadView): Fields {
  const sizes: Record<string, string> = {};
  for (let database = 0; database < DATABASES; database++) {
    const { reply } = view.redis({ database, resp: 2, commands: [['dbsize']] });
    if (typeof reply === 'number' && reply > 0) sizes[`db${database}`] = `keys=${reply}`;
  }
  return sizes;
}

/** INFO uses the local state, so that it also answers during an election. */
function info(client: RedisClient, args: readonly string[]): ResultOrTask {
  const { setup, principal } = client;
  const wanted = new Set(args.length === 1 ? ['default'] : args.slice(1).map((name) => name.toLowerCase()));
  const isWanted = (name: string): boolean =>
    [name, 'all', 'everything', ...(name === 'commandstats' ? [] : ['default'])].some((each) =>
      wanted.has(each),
    );
  const describe = (view: ReadView | null): string[] =>
    Object.entries(sections).flatMap(([title, fieldsOf]) => {
      if (!isWanted(title.toLowerCase())) return [];
      const fields = Object.entries({ ...fieldsOf(client, view), ...setup.cluster.info(title) });
      return `# ${title}\r\n${fields.map(([name, value]) => `${name}:${value}\r\n`).join('')}`;
    });
  return (done) =>
    setup.service.read(
      principal,
      0,
      (view) => done(verbatim(describe(view.ok ? view : null).join('\r\n'))),
      true,
    );
}

const EVENTS = 'notify-keyspace-events';

/** The parameters that have a fixed value. */
const fixedParameters = ({ setup }: RedisClient): Fields => ({
  ...{ databases: DATABASES, port: setup.cluster.own().port, maxclients: setup.admission.connectionsMax },
  ...{
    maxmemory: 0,
    'maxmemory-policy': 'noeviction',
    'proto-max-bulk-len': setup.valueBytesMax,
    timeout: 0,
  },
  ...{ appendonly: 'yes', appendfsync: 'always', save: '', 'cluster-enabled': 'no' },
});

/** Parameters that only tune Redis's encodings, background work and persistence. Setting one has no effect. */
const TUNING =
  /^((hash|list|set|zset)-(max|compress)-|stream-node-max-|lazyfree-|active-?(defrag|rehashing|expire)|(dynamic-)?hz$|(auto-)?aof-|append(only|fsync)$|save$|rdb|slowlog-|latency-|sanitize-dump-payload$)/;

function getParameters(client: RedisClient, args: readonly string[]): ResultOrTask {
  const patterns = args.slice(2).map((pattern) => pattern.toLowerCase());
  return client.read((view) => {
    const settings = Object.entries(client.setup.service.store.settings).map(
      ([name, value]) => [name.toLowerCase(), value] as const,
    );
    const all: Fields = {
      ...fixedParameters(client),
      ...Object.fromEntries(settings),
      [EVENTS]: view.redisEvents,
    };
    const names = matching(Object.keys(all), patterns);
    return Array.isArray(names) ? map(names.flatMap((name) => [name, String(all[name])])) : names;
  });
}

function setParameters(client: RedisClient, args: readonly string[]): ResultOrTask {
  if (args.length % 2 !== 0) return SYNTAX_ERROR;
  const fixed = fixedParameters(client);
  let events: string | null = null;
  const settings: Partial<Record<SettingName, number>> = {};
  for (let at = 2; at < args.length; at += 2) {
    const [given = '', value = ''] = args.slice(at, at + 2);
    const name = given.toLowerCase();
    const failed = (reason: string): Reply =>
      error(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${reason}`);
    const setting = settingNamed(name);
    if (setting !== undefined) {
      const amount = SETTINGS[setting].unit === 'bytes' ? parseBytes(value) : parseInteger(value);
      const fault = settingFault(setting, (settings[setting] = amount ?? NaN));
      if (fault !== null) return failed(fault);
    } else if (name === EVENTS) {
      events = normalizeEvents(value);
      if (events === null) return failed("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    } else if (TUNING.test(name)) continue;
    else if (!Object.hasOwn(fixed, name))
      return error(`ERR Unknown option or number of arguments for CONFIG SET - '${given.slice(0, 128)}'`);
    else if (value.toLowerCase() !== String(fixed[name]))
      return failed(`in kvraft, its value is always '${fixed[name]}'`);
  }
  return configure(client, 'config|set', (done) => {
    const { setup, principal, deadlineMs } = client;
    const setEvents = (): void => {
      if (events === null) return done(OK);
      setup.service.redis.setEvents(events, deadlineMs, (failure) =>
        principal.guard.run(done, failure ?? OK),
      );
    };
    if (Object.keys(settings).length === 0) return setEvents();
    const op = { op: 'access', change: { action: 'set-settings', settings } } as const;
    setup.service.write(
      [op],
      deadlineMs,
      (outcome) => (outcome.ok ? setEvents() : done(outcome.error)),
      principal,
    );
  });
}

/** Makes a change that requires an administrator. `action` names the command in a denial and in the audit log. */
function configure(
  client: RedisClient,
  action: string,
  change: (done: (result: Result) => void) => void,
): ResultOrTask {
  const { setup, principal, deadlineMs } = client;
  return (done) =>
    setup.service.authorize(principal, { type: 'admin', action }, deadlineMs, (denial) =>
      denial === null ? change(done) : done(denial),
    );
}

const resetStatistics = (client: RedisClient): ResultOrTask =>
  configure(client, 'config|resetstat', (done) => {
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

export const serverCommands: readonly PortCommand[] = [
  { name: 'info', arity: -1, run: info },
  { name: 'config|get', arity: -3, run: getParameters },
  { name: 'config|set', arity: -4, run: setParameters },
  { name: 'config|resetstat', arity: 2, run: resetStatistics },
  { name: 'role', arity: 1, run: () => ['master', 0, []] },
  // There are never any modules or functions.
  { name: 'module|list', arity: 2, run: () => [] },
  { name: 'function|list', arity: -2, run: () => [] },
  { name: 'function|flush', arity: -2, run: () => OK },
  { name: 'wait', arity: 3, run: (client, args) => invalidWait(args) ?? replicas(client) },
  { name: 'waitaof', arity: 4, run: (client, args) => invalidWait(args) ?? [1, replicas(client)] },
];
